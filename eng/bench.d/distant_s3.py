"""As much of S3 as a backup needs, in memory, on 127.0.0.1. It checks no signature.

Usage: distant_s3.py MILLISECONDS
Prints its port, and serves until standard input ends. Each answer comes that much later, and the first of a
connection three times as much, as after the handshakes of TCP and TLS.
The tests' real server is so slow that it would hide the delay.
"""
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qs, unquote, urlsplit

delay = int(sys.argv[1]) / 1000
objects: dict[str, tuple[bytes, str]] = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        time.sleep(2 * delay)
        super().handle()

    def key(self) -> str:
        return unquote(self.path).split("/", 2)[2]

    def answer(self, status: int, body: bytes = b"") -> None:
        time.sleep(delay)
        self.send_response_only(status)
        self.send_header("ETag", '"0"')
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        objects[self.key()] = body, time.strftime("%FT%TZ", time.gmtime())
        self.answer(200)

    def do_DELETE(self) -> None:
        objects.pop(self.key(), None)
        self.answer(204)

    def do_GET(self) -> None:
        if query := parse_qs(urlsplit(self.path).query, keep_blank_values=True):
            entries = "".join(
                f"<Contents><Key>{key}</Key><Size>{len(body)}</Size><LastModified>{at}</LastModified></Contents>"
                for key, (body, at) in objects.copy().items() if key.startswith(query["prefix"][0]))
            page = f"<ListBucketResult><IsTruncated>false</IsTruncated>{entries}</ListBucketResult>"
            self.answer(200, page.encode())
        elif (found := objects.get(self.key())) and (wanted := self.headers["Range"]):
            first, last = wanted.removeprefix("bytes=").split("-")
            self.answer(206, found[0][int(first):int(last) + 1])
        elif found:
            self.answer(200, found[0])
        else:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")


ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
Thread(target=server.serve_forever, daemon=True).start()
sys.stdin.read()
