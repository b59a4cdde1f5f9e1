// ioredis, node-redis and BullMQ write through Sentinel until the process is stopped; see ../sentinel_programs.

import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";
import { createSentinel } from "redis";

const sentinels = process.env.SENTINEL_PORTS.split(" ").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const connection = { name: "group", sentinels };
const report = (error) => console.error(String(error));

// Errors during a switch are expected. The library has to recover by itself.
async function repeat(write) {
  for (; ; await sleep(50)) await write().catch(report);
}

const ioredis = new Redis(connection).on("error", report);
repeat(() => ioredis.incr("ioredis"));

// If node-redis asks a Sentinel that has not noticed the primary's death yet, it tries that address for ever, and ignores the
// failover: its search for the primary waits for the connection. It does the same with Redis. Without attempts of its own the
// connection fails, and the search asks the Sentinels again.
const nodeClientOptions = { socket: { reconnectStrategy: false } };
const nodeRedis = createSentinel({ name: "group", sentinelRootNodes: sentinels, nodeClientOptions }).on("error", report);
await nodeRedis.connect();
repeat(() => nodeRedis.incr("node-redis"));

const queue = new Queue("jobs", { connection }).on("error", report);
new Worker("jobs", () => ioredis.incr("bullmq"), { connection }).on("error", report);
repeat(() => queue.add("count", {}, { removeOnComplete: true }));
