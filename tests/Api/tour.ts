// Makes a cluster of four daemons and calls every operation of the admin API on it, through a client that is
// generated from openapi.json. GeneratedClientTests starts the daemons and describes them in the argument.
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { brotliDecompressSync } from "node:zlib";
import { connect, roles, type Doors } from "./client.ts";
import { checkAllWereCalled, document } from "./contract.ts";
import type { components } from "./obj/api.js";

type Schemas = components["schemas"];
type Reply<T> = { data?: T; error?: Schemas["Problem"]; response: Response };
type Daemon = { name: string; address: string; socketPath: string; processId: number };
type Key = { hash: string; cert: string; key: string };

const { daemons, keys }: { daemons: Daemon[]; keys: Key[] } = JSON.parse(process.argv[2]);
const [alpha, beta, gamma, delta] = daemons;
const doors: Doors = { socketPath: alpha.socketPath };
const api = connect(doors);
const of = (name: string) => ({ params: { path: { name } } });
const db = of("db");
const MiB = 1 << 20;

/** Repeats a call until it succeeds with the wanted answer, which may take a while on a busy host. */
async function ok<T>(call: () => Promise<Reply<T>>, isWanted = (_: T) => true): Promise<T> {
  const deadline = performance.now() + 90_000;
  for (;;) {
    const { data, error, response } = await call();
    if (response.ok && isWanted(data!)) return data!;
    const mayPass = response.ok || [409, 503].includes(response.status);
    assert(mayPass && performance.now() < deadline, `${call}: ${JSON.stringify(error ?? data)}`);
    await setTimeout(200);
  }
}

async function finish(start: () => Promise<Reply<Schemas["JobView"]>>) {
  let job = await ok(start);
  while (job.stage === "running") {
    const params = { path: { id: job.id }, query: { after: job.version } };
    job = await ok(() => api.GET("/v1/jobs/{id}", { params }));
  }
  assert.equal(job.stage, "done", `${job.title}: ${job.step}`);
  const params = { path: { id: job.id } };
  assert.equal((await ok(() => api.POST("/v1/jobs/{id}/cancel", { params }))).stage, "done");
}

const healthy = (name: string) =>
  ok(() => api.GET("/v1/volumes/{name}", of(name)), (one) => one.health === "healthy");

async function join() {
  assert.deepEqual(await ok(() => api.GET("/v1/openapi.json")), document);
  assert.equal((await ok(() => api.GET("/v1/status"))).cluster, undefined);
  await ok(() => api.POST("/v1/node", { body: { name: alpha.name, address: alpha.address } }));
  const { id, token } = await ok(() => api.POST("/v1/tokens", { body: { uses: 4 } }));
  for (const { name, address, socketPath } of [beta, gamma, delta]) {
    await ok(() => connect({ socketPath }).POST("/v1/node", { body: { name, address, token } }));
  }
  await ok(() => api.GET("/v1/nodes"), (all) => all.filter((node) => node.isVoter).length === 3);
  await goRemote();
  assert.deepEqual((await ok(() => api.GET("/v1/tokens"))).map((one) => one.usesLeft), [1]);
  await ok(() => api.DELETE("/v1/tokens/{id}", { params: { path: { id } } }));
}

async function goRemote() {
  for (const [i, role] of roles.entries()) {
    await ok(() => api.POST("/v1/accesses", { body: { name: role, role, keySha256: keys[i].hash } }));
  }
  const { authorities, addresses } =
    await ok(() => api.GET("/v1/remote"), (view) => view.listening.includes(alpha.name));
  const [host, port] = addresses.find((address) => address.startsWith(`${alpha.address}:`))!.split(":");
  doors.remote = Object.fromEntries(
    roles.map((role, i) => [role, { host, port, servername: "qublk", ca: authorities, ...keys[i] }]));
  assert.equal((await ok(() => api.GET("/v1/accesses"))).length, roles.length);
}

async function settings() {
  assert.equal((await ok(() => api.PATCH("/v1/cluster", { body: { overcommit: 2.5 } }))).overcommit, 2.5);
  assert((await ok(() => api.POST("/v1/logins", { body: { name: "monitor" } }))).password);
  assert.deepEqual((await ok(() => api.GET("/v1/logins"))).map((login) => login.name), ["monitor"]);
  await ok(() => api.DELETE("/v1/logins/{login}", { params: { path: { login: "monitor" } } }));
  await ok(() => api.PATCH("/v1/log", { body: { level: "warning", forSeconds: 600 } }));
  assert.equal((await ok(() => api.GET("/v1/nodes/{name}/log", of(alpha.name)))).level, "warning");
  await ok(() => api.PATCH("/v1/nodes/{name}/log", { ...of(alpha.name), body: { level: "information" } }));
  assert.equal((await ok(() => api.GET("/v1/log"))).level, "information");
}

async function volumes() {
  const nodes = [alpha.name, beta.name, gamma.name];
  await ok(() =>
    api.POST("/v1/volumes", { body: { name: "db", sizeBytes: 4 * MiB, nodes, hasChecksums: true } }));
  assert.deepEqual((await ok(() => api.GET("/v1/volumes"))).map((volume) => volume.name), ["db"]);
  assert.equal((await api.POST("/v1/volumes", { body: { name: "db", sizeBytes: MiB } })).error?.status, 409);
  assert.equal((await api.GET("/v1/volumes/{name}", of("none"))).error?.exitCode, 5);
  await ok(() => api.POST("/v1/volumes/{name}/attach", { ...db, body: { node: beta.name, nbd: "" } }));
  const moved = await ok(() => api.POST("/v1/volumes/{name}/move", { ...db, body: { node: alpha.name } }));
  assert.equal(moved.attachment?.node, alpha.name);
  await healthy("db");
  await ok(() => api.POST("/v1/volumes/{name}/share", { ...db, body: { node: beta.name } }));
  await ok(() => api.POST("/v1/volumes/{name}/unshare", { ...db, body: { node: beta.name } }));
  await ok(() => api.PATCH("/v1/volumes/{name}", { ...db, body: { onQuorumLoss: "error", failover: null } }));
  await ok(() => api.POST("/v1/volumes/{name}/resize", { ...db, body: { sizeBytes: 8 * MiB } }));
  const { onQuorumLoss, sizeBytes } = await healthy("db");
  assert.deepEqual([onQuorumLoss, sizeBytes], ["error", 8 * MiB]);
  assert((await ok(() => api.GET("/v1/volumes/{name}/explain", db))).findings.length > 0);
  assert.equal((await ok(() => api.GET("/v1/volumes/{name}/survey", db))).replicas.length, 3);
  assert.equal((await ok(() => api.POST("/v1/volumes/{name}/reserve", db))).clients, 0);
  await ok(() => api.GET("/v1/load"), (load) => load.nodes.some((node) => node.volumes.length > 0));
  await finish(() => api.POST("/v1/volumes/{name}/scrub", db));
}

async function fill(block: Buffer) {
  const name = "copy";
  const create = (name: string) =>
    ok(() => api.POST("/v1/volumes", { body: { name, sizeBytes: 4 * MiB, filling: "tour" } }));
  const { id } = await create(name);
  await ok(() => api.POST("/v1/volumes/{name}/fills", { ...of(name), body: { id } }));
  await ok(() => api.PUT("/v1/volumes/{name}/fills/{fill}/bytes/{offset}", {
    params: { path: { name, fill: id, offset: MiB } }, body: "", bodySerializer: () => block,
    headers: { "Content-Type": "application/octet-stream" },
  }));
  await ok(() => api.POST("/v1/volumes/{name}/fills/{fill}/end", { params: { path: { name, fill: id } } }));
  const half = await create("half");
  await ok(() =>
    api.DELETE("/v1/volumes/{name}/fills/{fill}", { params: { path: { name: "half", fill: half.id } } }));
}

async function snapshots() {
  const block = randomBytes(4096);
  await fill(block);
  const copy = of("copy");
  await ok(() => api.POST("/v1/volumes/{name}/attach", { ...copy, body: { node: alpha.name, nbd: "" } }));
  await healthy("copy");
  const [{ mark }] = await ok(() =>
    api.POST("/v1/snapshots", { body: { volumes: ["copy"], name: "first" } }));
  assert.equal((await ok(() => api.GET("/v1/snapshots"))).snapshots.length, 1);
  assert.equal((await ok(() => api.GET("/v1/volumes/{name}/snapshots", copy))).snapshots.length, 1);
  const first = { params: { path: { name: "copy", snapshot: "first" } } };
  assert.equal((await ok(() => api.GET("/v1/volumes/{name}/snapshots/{snapshot}", first))).mark, mark);

  const { id } = await ok(() => api.POST("/v1/readings", { body: { volume: "copy", snapshot: "first" } }));
  const reading = { params: { path: { reading: id } } };
  await ok(() => api.POST("/v1/readings/{reading}/renew", reading));
  const changed = await ok(() =>
    api.POST("/v1/readings/{reading}/ranges", { ...reading, body: { since: mark } }));
  assert.deepEqual(changed, { isKnown: true, ranges: [] });
  const bytes = await ok(() => api.GET("/v1/readings/{reading}/bytes/{offset}/{length}", {
    params: { path: { reading: id, offset: MiB, length: block.length } }, parseAs: "arrayBuffer",
  }));
  assert(block.equals(Buffer.from(bytes)));
  await ok(() => api.DELETE("/v1/readings/{reading}", reading));
  const [cut] = await ok(() => api.POST("/v1/group-readings", { body: { volumes: ["copy"], local: true } }));
  await ok(() => api.DELETE("/v1/readings/{reading}", { params: { path: { reading: cut.id } } }));
  await ok(() => api.POST("/v1/volumes/{name}/detach", { ...copy, body: {} }));
  await refill("copy", block);
  await finish(() => api.POST("/v1/rollbacks", { body: { snapshots: ["copy@first"], skipsUndo: true } }));
  await ok(() => api.POST("/v1/volumes/{name}/snapshots/{snapshot}/keep", first));
  await ok(() => api.DELETE("/v1/volumes/{name}/snapshots/{snapshot}", first));
  await schedules(copy);
  const { revision } = await ok(() => api.GET("/v1/watch"));
  await ok(() => api.PATCH("/v1/volumes/{name}/labels", { ...copy, body: { labels: { tier: "gold" } } }));
  await ok(() => api.POST("/v1/volumes/{name}/rename", { ...copy, body: { name: "old" } }));
  await ok(() => api.GET("/v1/watch", { params: { query: { after: revision } } }),
    (now) => now.volumes.some((volume) => volume.name === "old"));
  await ok(() => api.DELETE("/v1/volumes/{name}", of("old")));
}

async function refill(name: string, block: Buffer) {
  const body = { volumes: [{ volume: name, backup: "tour", dataBytes: MiB }], skipsUndo: true };
  const half = await ok(() => api.POST("/v1/refills", { body }));
  await ok(() => api.DELETE("/v1/refills/{fill}", { params: { path: { fill: half.id } } }));
  const path = { name, fill: (await ok(() => api.POST("/v1/refills", { body }))).id };
  const { ranges } = await ok(() =>
    api.POST("/v1/volumes/{name}/refills/{fill}/ranges", { params: { path }, body: {} }));
  assert(ranges.length > 0);
  await ok(() => api.PUT("/v1/volumes/{name}/refills/{fill}/bytes/{offset}", {
    params: { path: { ...path, offset: 0 } }, body: "", bodySerializer: () => block,
    headers: { "Content-Type": "application/octet-stream" },
  }));
  await ok(() => api.POST("/v1/refills/{fill}/renew", { params: { path } }));
  await ok(() => api.POST("/v1/refills/{fill}/end", { params: { path } }));
}

async function schedules(volume: typeof db) {
  await ok(() => api.PUT("/v1/volumes/{name}/snapshot-schedule", { ...volume, body: { weekly: 1 } }));
  await ok(() => api.DELETE("/v1/volumes/{name}/snapshot-schedule", volume));
  const repository = `${alpha.socketPath}.backups`;
  await ok(() =>
    api.PUT("/v1/volumes/{name}/backup-schedule", { ...volume, body: { repository, at: "02:30" } }));
  const { lastBackup } = await ok(() =>
    api.POST("/v1/volumes/{name}/backup-results", { ...volume, body: { repository, backup: "1" } }));
  assert.equal(lastBackup?.backup, "1");
  await ok(() => api.DELETE("/v1/volumes/{name}/backup-schedule", volume));

  const params = { path: { schedule: "gold" } }, selector = "tier=platinum";
  await ok(() =>
    api.PUT("/v1/snapshot-schedules/{schedule}", { params, body: { selector, snapshots: { daily: 1 } } }));
  await ok(() => api.PUT("/v1/backup-schedules/{schedule}", {
    params, body: { selector, backups: { repository, at: "02:30" } },
  }));
  assert.equal((await ok(() => api.GET("/v1/schedules"))).length, 2);
  await ok(() => api.POST("/v1/backup-runs", { body: { schedule: "gold" } }));
  await ok(() => api.DELETE("/v1/snapshot-schedules/{schedule}", { params }));
  await ok(() => api.DELETE("/v1/backup-schedules/{schedule}", { params }));
}

async function readSource(block: Buffer): Promise<string[]> {
  const ids = [(await ok(() => api.GET("/v1/sources"))).find((one) => one.name === "copy")!.id];
  const [{ id }] = await ok(() => api.POST("/v1/sources/readings", { body: { ids } }));
  const params = { path: { reading: id } }, ranges = [MiB, block.length], parseAs = "arrayBuffer";
  const digest = await ok(() =>
    api.POST("/v1/readings/{reading}/digests", { params, body: { ranges, pieceBytes: 4096 }, parseAs }));
  assert.deepEqual(Buffer.from(digest), createHash("sha256").update(block).digest().subarray(0, 16));
  const packed = await ok(() =>
    api.POST("/v1/readings/{reading}/blocks", { params, body: { ranges }, parseAs }));
  assert.deepEqual(brotliDecompressSync(packed), block);
  await ok(() => api.DELETE("/v1/readings/{reading}", { params }));
  return ids;
}

// The cluster is its own second site.
async function standbys() {
  const block = randomBytes(4096);
  await fill(block);
  const ids = await readSource(block);
  const { hash, cert, key } = keys[roles.length], name = "site", role = "standby";
  await ok(() => api.POST("/v1/accesses", { body: { name, role, keySha256: hash, volumes: ["copy"] } }));
  const { cluster, addresses, authorities } = await ok(() => api.GET("/v1/remote"));
  const access = JSON.stringify(
    { format: 1, cluster, name, role, addresses, serverName: "qublk", authorities, certificate: cert, key });
  for (const volume of ["promoted", "deleted"]) {
    await ok(() => api.POST("/v1/standbys", { body: { volumes: [volume], sources: ["copy"], access } }));
  }
  const promoted = of("promoted");
  await ok(() => api.PATCH("/v1/standbys/{name}", { ...promoted, body: { keep: 2 } }), (one) => one.keep === 2);
  await ok(() => api.GET("/v1/standbys"), (all) => all.length === 2 && all.every((one) => one.point));
  await ok(() => api.DELETE("/v1/standbys/{name}", of("deleted")));
  await ok(() => api.POST("/v1/standbys/{name}/cancel-switch", promoted), (one) => !one.wasSwitching);
  const successors = [(await ok(() => api.GET("/v1/volumes/{name}", promoted))).id];
  await ok(() => api.POST("/v1/sources/demote", { body: { ids, successors } }));
  const { volumes } = await ok(() => api.POST("/v1/standbys/{name}/promote", { ...promoted, body: {} }));
  assert.deepEqual(volumes, ["promoted"]);
  for (const { volume, name } of (await ok(() => api.GET("/v1/snapshots"))).snapshots) {
    const path = { name: volume, snapshot: name };
    await ok(() => api.DELETE("/v1/volumes/{name}/snapshots/{snapshot}", { params: { path } }));
  }
  for (const volume of ["promoted", "copy"]) await ok(() => api.DELETE("/v1/volumes/{name}", of(volume)));
}

async function replicas() {
  const on = async (node: Daemon) => ({
    path: { name: "db", id: (await healthy("db")).replicas.find((one) => one.node === node.name)!.id },
  });
  await finish(async () =>
    api.POST("/v1/volumes/{name}/replicas/{id}/replace", {
      params: await on(gamma), body: { node: delta.name },
    }));
  await finish(async () =>
    api.POST("/v1/volumes/{name}/replicas/{id}/remove", { params: await on(delta), body: {} }));
  await finish(() => api.POST("/v1/volumes/{name}/replicas", { ...db, body: { node: gamma.name } }));
  await healthy("db");
  await ok(() => api.GET("/v1/balance"));
  await finish(() => api.POST("/v1/balance"));
}

async function services() {
  const web = { params: { path: { service: "web" } } };
  const body = { volumes: [{ volume: "site" }], units: ["app"] };
  const runsOn = (node: Daemon) => ok(
    () => api.GET("/v1/services/{service}", web), (one) => one.state === "running" && one.node === node.name);
  await ok(() => api.POST("/v1/volumes", { body: { name: "site", sizeBytes: 8 * MiB } }));
  await ok(() => api.POST("/v1/services", { body: { ...body, name: "web", node: alpha.name } }));
  await runsOn(alpha);
  await ok(() => api.PUT("/v1/services/{service}", { ...web, body: { ...body, check: "tcp:5432" } }));
  assert((await ok(() => api.POST("/v1/services/{service}/pause", web))).isPaused);
  assert(!(await ok(() => api.POST("/v1/services/{service}/resume", web))).isPaused);
  await ok(() => api.POST("/v1/services/{service}/move", { ...web, body: { node: beta.name } }));
  await runsOn(beta);
  await ok(() => api.POST("/v1/services/{service}/stop", { ...web, body: {} }));
  const { findings } = await ok(() => api.GET("/v1/services/{service}/explain", web));
  assert(findings.some((one) => one.code === "service-stopped"));
  await ok(() => api.POST("/v1/services/{service}/start", { ...web, body: { node: alpha.name } }));
  await ok(() => api.DELETE("/v1/services/{service}", web));
  assert.deepEqual(await ok(() => api.GET("/v1/services")), []);
  await ok(() => api.DELETE("/v1/volumes/{name}", of("site")));
}

async function drills() {
  await ok(() => api.GET("/v1/what-if"), (plan) => plan.losses.length === daemons.length);
  await ok(
    () => api.GET("/v1/nodes/{name}/what-if", of(alpha.name)),
    (plan) => plan.losses.flatMap((loss) => loss.volumes).some((fate) => fate.outcome === "stops"),
  );
  assert((await ok(() => api.POST("/v1/drills/stop", { body: { forbids: true } }))).forbiddenOn.length > 0);
  await ok(() => api.POST("/v1/drills/allow"), (all) => all.forbiddenOn.length === 0);
  const { id } = await ok(
    () => api.POST("/v1/drills", { body: { scenario: "metadata-restore" } }),
    (one) => one.stage !== "refused");
  const path = { drill: id };
  await ok(() => api.POST("/v1/drills/{drill}/probes", { params: { path }, body: { isHealthCheck: false } }));
  await ok(() => api.GET("/v1/drills/{drill}", { params: { path } }), (one) => one.stage === "done");
  const { base64 } = await ok(() =>
    api.GET("/v1/drills/{drill}/files/{file}", { params: { path: { ...path, file: "report.json" } } }));
  assert(Buffer.from(base64, "base64").includes(id));
  await ok(() => api.GET("/v1/drills"), (all) => all.drills.some((one) => one.id === id));
  await ok(() => api.POST("/v1/drills/clean"));
}

async function nodes() {
  const node = of(delta.name);
  await ok(() => api.GET("/v1/upgrade"), (plan) => plan.isSafe);
  await finish(() => api.POST("/v1/nodes/{name}/maintain", { ...node, body: {} }));
  await ok(() => api.POST("/v1/nodes/{name}/end-maintenance", node));
  await ok(() => api.PATCH("/v1/nodes/{name}", { ...node, body: { domain: "rack-2" } }));
  await ok(() => api.POST("/v1/nodes/{name}/address", { ...node, body: { dataAddress: delta.address } }));
  await ok(() => api.POST("/v1/nodes/{name}/clean", { ...node, body: {} }));
  await ok(() => api.POST("/v1/nodes/{name}/cordon", node));
  const { domain, standing } = await ok(() => api.GET("/v1/nodes/{name}", node));
  assert.deepEqual([domain, standing], ["rack-2", "cordoned"]);
  await finish(() => api.POST("/v1/nodes/{name}/drain", node));
  await ok(() => api.POST("/v1/nodes/{name}/uncordon", node));
}

async function loseDelta() {
  const pair = of("pair");
  await ok(() =>
    api.POST("/v1/volumes", { body: { name: "pair", sizeBytes: MiB, nodes: [alpha.name, delta.name] } }));
  process.kill(delta.processId, "SIGKILL");
  await ok(() => api.GET("/v1/nodes/{name}", of(delta.name)), (node) => !node.isReachable);
  const taken = await ok(() => api.POST("/v1/nodes/{name}/takeover", { ...of(delta.name), body: {} }));
  assert.deepEqual(taken.volumes, []);
  const { volume } = await ok(() =>
    api.POST("/v1/volumes/{name}/accept-loss", { ...pair, body: { keep: [alpha.name], off: [delta.name] } }));
  assert.equal(volume.writeQuorum, 1);
  const resolved = await ok(() =>
    api.POST("/v1/volumes/{name}/resolve", { ...pair, body: { resumes: false } }));
  assert.deepEqual(resolved.volumes, []);
  await ok(() => api.POST("/v1/nodes/{name}/remove", of(delta.name)));
}

async function leave() {
  await ok(() => api.POST("/v1/volumes/{name}/detach", { ...db, body: {} }));
  await ok(() => api.DELETE("/v1/volumes/{name}", db));
  const disk = { params: { path: { name: alpha.name, disk: "data" } } };
  const path = (await ok(() => api.GET("/v1/nodes/{name}", of(alpha.name)))).disks![0].path!;
  await finish(() => api.POST("/v1/nodes/{name}/disks/{disk}/drain", { ...disk, body: {} }));
  await ok(() => api.DELETE("/v1/nodes/{name}/disks/{disk}", disk));
  assert.equal((await ok(() => api.POST("/v1/disks", { body: { path, class: "ssd" } }))).name, "data");
  await ok(() => api.POST("/v1/nodes/{name}/rotate", of(gamma.name)));
  assert((await ok(() => api.POST("/v1/cluster/rotate"))).accesses.length > 0);
  // Only qublk follows the handover to the new authority. Any other client must be given its certificate.
  const { authorities } = await ok(() => connect({ socketPath: alpha.socketPath }).GET("/v1/remote"));
  for (const door of Object.values(doors.remote!)) door.ca = authorities;
  assert((await ok(() => api.GET("/v1/events", { params: { query: { after: 0 } } }))).id > 0);
  const { records } = await ok(() => api.POST("/v1/nodes/{name}/audit", { ...of(alpha.name), body: {} }));
  assert(records.some((record) => record.access === "operate" && record.text.includes("/move")));
  await ok(() => api.DELETE("/v1/accesses/{access}", { params: { path: { access: "read" } } }));
  assert.equal((await api.GET("/v1/status")).error?.status, 401);
}

const steps = [
  join, settings, volumes, snapshots, standbys, replicas, services, drills, nodes, loseDelta, leave,
];
for (const step of steps) {
  await step();
  console.log(`${step.name}: done`);
}
checkAllWereCalled();
