// BullMQ with one producer. The arguments are the name of the queue, and the number of workers. See ../src/job_queue.rs.
import { createInterface } from 'node:readline';
import { Queue, Worker } from 'bullmq';

const WORKERS = Number(process.argv[3] ?? 4);
const CONCURRENCY = 25;
// Jobs that are added together.
const BATCH = 100;
// The producer pauses while this many jobs are unfinished, so that a run ends on time.
const BACKLOG = 300;

const name = process.argv[2];
const connection = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) };
let unfinished = 0;
let onProgress = () => {};

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function untilUnfinished(most) {
  while (unfinished > most) await new Promise((resolve) => (onProgress = resolve));
}

const queue = new Queue(name, { connection }).on('error', fail);
for (let number = 0; number < WORKERS; number++) {
  const options = { connection, concurrency: CONCURRENCY, removeOnComplete: { count: 100 } };
  const worker = new Worker(name, async (job) => job.data.number, options);
  worker.on('error', fail).on('failed', (_, error) => fail(error));
  worker.on('completed', () => {
    unfinished--;
    onProgress();
  });
}

for await (const line of createInterface({ input: process.stdin })) {
  const end = performance.now() + Number(line);
  let jobs = 0;
  do {
    unfinished += BATCH;
    await Promise.all(Array.from({ length: BATCH }, () => queue.add('echo', { number: jobs++ })));
    await untilUnfinished(BACKLOG);
  } while (performance.now() < end);
  await untilUnfinished(0);
  console.log(jobs);
}
process.exit(0);
