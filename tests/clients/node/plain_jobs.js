// BullMQ queues and runs numbered jobs until the process is stopped; see ../plain_programs.

import { setTimeout } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const connection = { host: "127.0.0.1", port: Number(process.env.PORT) };
const options = { connection, prefix: process.env.PREFIX || "bull" };
const server = new Redis(connection);
const queue = new Queue("notes", options).on("error", console.error);
new Worker("notes", (job) => server.rpush("{jobs}done:bullmq", job.data), options).on("error", console.error);

for (let number = 0; ; number++) {
  await setTimeout(100);
  await queue.add("note", `${connection.port}:${number}`, { removeOnComplete: true }).catch(console.error);
}
