// Measures BullMQ: submissions, the drain of their jobs, and jobs at a fixed rate.

import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";
import {
  RETRIES,
  TIMEOUT_S,
  address,
  bulk,
  count,
  drain,
  fastest,
  figures,
  finish,
  paced,
  slowly,
  wants,
  warmBulk,
  warmCalls,
  warmUp,
} from "./measure.js";

/** @import { Payload } from "./measure.js" */

const FASTEST = { concurrency: 100, removeOnComplete: { count: 0 } };
const GUARDS = { attempts: RETRIES + 1, backoff: { type: "exponential", delay: 1000 } };

const { hostname, port } = new URL(address);
const connection = { host: hostname, port: Number(port) };

/** @param {Error} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

/**
 * @param {string} name
 * @param {number} jobs
 */
async function measure(name, jobs) {
  /** @type {(data: Payload) => void} */
  let handler;
  let completed = 0;
  const queue = new Queue(name, { connection }).on("error", fail);
  const options = { connection, autorun: false, ...(fastest ? FASTEST : {}) };
  const worker = new Worker(name, async (/** @type {{ data: Payload }} */ job) => handler(job.data), options);
  // The event follows the server's answer to the completion.
  worker.on("completed", () => (completed += 1)).on("error", fail);
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const submitted = await bulk(jobs, (payloads) => queue.addBulk(payloads.map((data) => ({ name, data }))));
  const drained = await drain(
    jobs,
    (handle) => {
      handler = handle;
      return worker.run();
    },
    () => completed,
  );
  await worker.close();
  assert.equal(await queue.getJobCountByTypes("waiting", "active"), jobs - completed);
  return { bulk: submitted, drain: drained };
}

const other = new Queue("other", { connection }).on("error", fail);
if (wants("p99")) {
  /** @param {{ data: Payload }} job */
  const handler = (job) => slowly(job.data, AbortSignal.timeout(TIMEOUT_S * 1000));
  new Worker("other", handler, { connection, ...FASTEST }).on("error", fail);
  figures.p99 = await paced((data) => other.add("job", data, GUARDS));
}
if (wants("bulk", "drain")) {
  await measure("warm", warmUp);
  Object.assign(figures, await measure("jobs", count));
}
if (wants("retries")) {
  figures.retries = await warmBulk((all) => other.addBulk(all.map((data) => ({ name: "job", data, opts: GUARDS }))));
}
if (wants("submit")) figures.submit = await warmCalls((data) => other.add("job", data));
finish();
