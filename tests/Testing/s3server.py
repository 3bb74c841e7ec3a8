"""A real S3 server for tests: OpenStack Swift with its S3 API, in one process, on 127.0.0.1 or $S3_ADDRESS.

Usage: s3server.py DIRECTORY SECRET [CERTIFICATE KEY]
Prints its port, and serves the bucket "backups" to the key "test:tester" until standard input ends.
It checks signatures and the region. A page of a list has at most 5 objects. Objects are kept in memory.
"""
import logging
import os
import sys

os.environ["EVENTLET_NO_GREENDNS"] = "yes"

import eventlet
import eventlet.hubs
import eventlet.wsgi
from swift.common import utils

# Swift would log to the host's syslog, and read /etc/swift.
for module in (utils, getattr(utils, "logs", utils)):
    module.ThreadSafeSysLogHandler = lambda **_: logging.StreamHandler()
utils.HASH_PATH_SUFFIX = b"test"
utils.SWIFT_CONF_FILE = os.devnull

from swift.account.server import AccountController
from swift.common import ring, swob
from swift.common.middleware import listing_formats, tempauth
from swift.common.middleware.s3api import s3api
from swift.container.server import ContainerController
from swift.obj.mem_server import ObjectController
from swift.proxy.server import Application

directory, secret, *tls = sys.argv[1:]
os.makedirs(f"{directory}/disk")

# On a busy host, the usual time limits would make Swift give up, or list a new object late.
settings = {
    "swift_dir": directory, "devices": directory, "mount_check": "false", "account_autocreate": "true",
    "conn_timeout": "120", "node_timeout": "120", "container_update_timeout": "120",
    "fallocate_reserve": "0", "log_level": "ERROR", "log_requests": "false",
    "location": "eu_test-1", "max_bucket_listing": "5",
    "user_test_tester": f"{secret} .admin",
}


def serve(application, certificate=None, key=None, address="127.0.0.1"):
    listener = eventlet.listen((address, 0))
    port = listener.getsockname()[1]
    if certificate:
        listener = eventlet.wrap_ssl(listener, certfile=certificate, keyfile=key, server_side=True)
    eventlet.spawn(eventlet.wsgi.server, listener, application, log=utils.NullLogger(), log_output=False)
    return port


class NoCache:
    """Swift's users need a cache for tokens, which S3 does not have."""

    def get(self, *_, **__):
        return None

    set = delete = get


for name, server in (
        ("account", AccountController), ("container", ContainerController), ("object", ObjectController)):
    builder = ring.RingBuilder(1, 1, 0)
    builder.add_dev({
        "id": 0, "region": 1, "zone": 1, "weight": 1, "device": "disk",
        "ip": "127.0.0.1", "port": serve(server(settings)),
    })
    builder.rebalance()
    builder.get_ring().save(f"{directory}/{name}.ring.gz")

proxy = Application(settings)
made = swob.Request.blank("/v1/AUTH_test/backups", method="PUT").get_response(proxy)
assert made.is_success, made.status
front = listing_formats.filter_factory(settings)(
    s3api.filter_factory(settings)(tempauth.filter_factory(settings)(proxy)))
print(serve(lambda request, reply: front({**request, "swift.cache": NoCache()}, reply), *tls,
            address=os.environ.get("S3_ADDRESS", "127.0.0.1")), flush=True)
eventlet.hubs.trampoline(sys.stdin, read=True)
os._exit(0)
