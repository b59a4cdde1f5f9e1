// ioredis or node-redis, as the argument says, counts rounds in a cluster until the process is stopped; see ../cluster_programs.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";
import { createCluster } from "redis";

const NAME = process.argv[2];
const KEYS = process.env.CLUSTER_TAGS.split(" ").map((tag) => `${tag}:${NAME}`);
const SCRIPT = "return redis.call('INCR', KEYS[1])";
const entry = { host: "127.0.0.1", port: Number(process.env.CLUSTER_PORT) };

async function ioredis() {
  const [cluster, subscriber] = [new Redis.Cluster([entry]), new Redis.Cluster([entry])];
  const subscribe = (listener) => subscriber.on("message", (_, message) => listener(message)).subscribe(NAME);
  return { cluster, subscribe, script: (key) => cluster.eval(SCRIPT, 1, key) };
}

async function nodeRedis() {
  const cluster = await createCluster({ rootNodes: [{ socket: entry }] }).connect();
  const subscribe = (listener) => cluster.subscribe(NAME, listener);
  return { cluster, subscribe, script: (key) => cluster.eval(SCRIPT, { keys: [key] }) };
}

const { cluster, subscribe, script } = await { ioredis, "node-redis": nodeRedis }[NAME]();

const [first, second] = [`${KEYS[0]}:first`, `${KEYS[0]}:second`];
await cluster.multi().set(first, "a").rename(first, second).exec();
assert.equal(await cluster.del([first, second]), 1);

let receive;
const received = new Promise((resolve) => (receive = resolve));
await subscribe(receive);
await cluster.publish(NAME, "message");
assert.equal(await received, "message");

for (let rounds = 1; ; rounds++, await sleep(10)) {
  for (const key of KEYS) assert.equal(await cluster.incr(key), 3 * rounds - 2);
  // Both libraries send these commands without waiting for the replies.
  for (const count of await Promise.all(KEYS.map((key) => cluster.incr(key)))) assert.equal(count, 3 * rounds - 1);
  for (const key of KEYS) assert.equal(await script(key), 3 * rounds);
  await cluster.set(NAME, String(rounds));
}
