// BullMQ's part of ../stopped_workers. With the argument `producer` it queues a job for each number on its input, and prints the
// number once the server has the job. Without an argument it is a worker.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";
import { server } from "./common.js";

const connection = { host: "127.0.0.1", ...server };

async function produce() {
  const queue = new Queue("jobs", { connection });
  for await (const number of createInterface({ input: process.stdin })) {
    await queue.add("job", number);
    console.log(number);
  }
  await queue.close();
}

function work() {
  const records = new Redis(connection);
  async function run(job) {
    // Jobs take so long that one worker can't do them all. So a worker usually has some when it is killed.
    await sleep(300 + Math.random() * 400);
    await records.hincrby("bullmq:runs", job.data, 1);
    await records.hincrby("bullmq:workers", process.pid, 1);
    if (job.stalledCounter > 0) await records.sadd("bullmq:recovered", job.data);
  }
  // By default a killed worker's jobs return after a minute, and a job fails if two of its workers are killed.
  const recovery = { lockDuration: 4000, stalledInterval: 1000, maxStalledCount: 1000 };
  const worker = new Worker("jobs", run, { connection, concurrency: 8, ...recovery }).on("error", console.error);
  process.on("SIGTERM", () => worker.close().then(() => process.exit(0)));
}

if (process.argv[2] === "producer") await produce();
else work();
