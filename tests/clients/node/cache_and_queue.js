// The clients of ../../real/cache_and_queue. Replays a seeded trace on a cache with room for ROOM bytes. With the argument `queue`,
// BullMQ works on the same server, and always has a backlog. Prints its counts as JSON.

import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";
import { numbers, server, until } from "./common.js";

const ROOM = 2 << 20;
const VALUE = "x".repeat(4000);
const PAGES = 20_000;
const BACKLOG = 5000;
const ROUNDS = 1500;
const READS_IN_ROUND = 20;

const connection = { host: "127.0.0.1", ...server };
const redis = new Redis(connection);
const info = async (section, name) => Number((await redis.info(section)).match(`\n${name}:(\\d+)`)[1]);

// By Zipf's law, from a linear congruential generator.
let state = 1;
function nextPage() {
  state = (state * 48271) % 2147483647;
  return `page:${Math.floor(PAGES ** (state / 2147483647))}`;
}

async function readPages() {
  const pages = numbers(READS_IN_ROUND).map(nextPage);
  const lengths = await Promise.all(pages.map((page) => redis.strlen(page)));
  const missed = pages.filter((_, index) => lengths[index] === 0);
  await Promise.all(missed.map((page) => redis.set(page, VALUE)));
  return missed.length;
}

// The cache has the same room, however much the queue takes.
async function setLimit() {
  await redis.config("SET", "maxmemory", Number(process.env.RESERVED_BYTES) + ROOM + (await info("memory", "protected_bytes")));
}

async function startQueue() {
  const queue = new Queue("{jobs}", { connection, defaultJobOptions: { removeOnComplete: true } });
  await queue.addBulk(numbers(BACKLOG).map((number) => ({ name: "job", data: { number } })));
  let added = BACKLOG;
  let isDraining = false;
  const done = [];
  async function run({ data }) {
    await until(() => isDraining || data.number < added - BACKLOG, "the turn of a job", 120_000);
    done.push(data.number);
  }
  const worker = new Worker("{jobs}", run, { connection, concurrency: 16 }).on("error", assert.ifError);
  return {
    add: () => queue.add("job", { number: added++ }),
    async drain() {
      isDraining = true;
      await until(async () => (await queue.getJobCountByTypes("waiting", "active")) === 0, "the last job", 120_000);
      await Promise.all([worker.close(), queue.close()]);
      assert.deepEqual(done.sort((one, other) => one - other), numbers(added), "each job has run once");
      return added;
    },
  };
}

const queue = process.argv[2] === "queue" ? await startQueue() : null;
let misses = 0;
for (const round of numbers(ROUNDS)) {
  if (round % 20 === 0) await setLimit();
  const [missed] = await Promise.all([readPages(), queue?.add()]);
  misses += missed;
}
const cached = (await redis.keys("page:*")).length;
const counts = { misses, cached, evicted: await info("stats", "evicted_keys"), protected: await info("memory", "protected_keys") };
console.log(JSON.stringify({ ...counts, jobs: await queue?.drain() }));
redis.disconnect();
