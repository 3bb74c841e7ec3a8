// The generated client, on Node's HTTP: fetch() knows neither unix sockets nor client certificates.
import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import createClient from "openapi-fetch";
import { checkReply, checkRequest, operationOf, roleOf, type Operation } from "./contract.ts";
import type { paths } from "./obj/api.js";

export const roles = ["read", "operate", "administer"] as const;

/** How to reach one daemon: by its socket, and over HTTPS with each role. */
export type Doors = { socketPath: string; remote?: Record<string, https.RequestOptions> };

async function firstEvent(reply: http.IncomingMessage): Promise<Buffer> {
  for await (const line of createInterface(reply)) {
    if (line.startsWith("data: ")) {
      reply.destroy();
      return Buffer.from(line.slice("data: ".length));
    }
  }
  assert.fail("the event stream is empty");
}

async function send(door: https.RequestOptions, operation: Operation, request: Request): Promise<Response> {
  const body = Buffer.from(await request.clone().arrayBuffer());
  const { pathname, search } = new URL(request.url);
  const options = {
    ...door, agent: false, method: request.method, path: pathname + search,
    headers: Object.fromEntries(request.headers),
  };
  checkRequest(operation, body.toString());
  const reply = await new Promise<http.IncomingMessage>((resolve, reject) =>
    (door.socketPath ? http : https).request(options, resolve).on("error", reject).end(body));
  const type = reply.headers["content-type"];
  const answer = await (type === "text/event-stream" ? firstEvent(reply) : buffer(reply));
  checkReply(operation, reply.statusCode!, type, answer.toString());
  return new Response(answer.length > 0 ? new Uint8Array(answer) : null, { status: reply.statusCode });
}

/**
 * Once `doors.remote` is set, each call goes over HTTPS with the role that the document names, after the role
 * below has been refused. An operation without a role must be refused over HTTPS, and then takes the socket.
 */
export function connect(doors: Doors) {
  const client = createClient<paths>({ baseUrl: "http://localhost" });
  client.use({
    async onRequest({ request, schemaPath }) {
      const operation = operationOf(request.method, schemaPath);
      const role = roleOf(operation);
      const below = role ? roles[roles.findIndex((one) => one === role) - 1] : "administer";
      if (doors.remote && below) {
        const refusal = await send(doors.remote[below], operation, request);
        if (refusal.status === 503) return refusal;
        assert.equal(refusal.status, role ? 403 : 400, `${operation.operationId} with the role ${below}`);
      }
      const door = doors.remote && role ? doors.remote[role] : { socketPath: doors.socketPath };
      return send(door, operation, request);
    },
  });
  return client;
}
