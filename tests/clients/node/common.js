// Shared code of the tests in this directory. ../node_programs runs them, and starts their server.

import { setTimeout as sleep } from "node:timers/promises";

export const server = { port: Number(process.env.SERVER_PORT) };
// Without a port the libraries would connect to 6379, and the tests would delete the data there.
if (!server.port) throw new Error("SERVER_PORT is not set: run tests/clients/node_programs");

// Waits until `isSo` returns a true value, and returns that. Throws an error after `millis`.
export async function until(isSo, what, millis = 10_000) {
  for (const end = Date.now() + millis; ; await sleep(5)) {
    const value = await isSo();
    if (value) return value;
    if (Date.now() > end) throw new Error(`timeout while waiting for ${what}`);
  }
}

export const numbers = (count) => Array.from({ length: count }, (_, number) => number);
