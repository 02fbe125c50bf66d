// Measures BullMQ: submissions, the drain of their jobs, and jobs at a fixed rate.

import assert from "node:assert/strict";
import { Queue, Worker } from "bullmq";
import {
  RETRIES,
  TIMEOUT_S,
  address,
  bulk,
  coldBacklog,
  drain,
  fastest,
  figures,
  finish,
  paced,
  slowly,
  wants,
  warmBulk,
  warmCalls,
  warmDrains,
  withTimer,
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
 * @param {{ addBulk(jobs: object[]): Promise<unknown> }} queue
 * @param {object} [opts]
 * @returns {(payloads: Payload[]) => Promise<unknown>}
 */
const submitTo = (queue, opts) => (payloads) => queue.addBulk(payloads.map((data) => ({ name: "job", data, opts })));

/**
 * @param {string} name
 * @param {(data: Payload) => void} handle
 */
function startWorker(name, handle) {
  const options = { connection, ...(fastest ? FASTEST : {}) };
  return new Worker(name, async (/** @type {{ data: Payload }} */ job) => handle(job.data), options).on("error", fail);
}

let queues = 0;

/**
 * @param {number} jobs
 * @param {boolean} isGuarded
 */
async function measureDrain(jobs, isGuarded) {
  const queue = new Queue(`jobs-${queues++}`, { connection }).on("error", fail);
  await bulk(jobs, submitTo(queue, isGuarded ? GUARDS : undefined));

  let completed = 0;
  const started = Promise.withResolvers();
  const drained = await drain(
    jobs,
    (handle) => {
      const worker = startWorker(queue.name, isGuarded ? withTimer(handle) : handle);
      // The event follows the server's answer to the completion.
      started.resolve(worker.on("completed", () => (completed += 1)));
    },
    () => completed,
  );
  await (await started.promise).close();
  assert.equal(await queue.getJobCountByTypes("waiting", "active"), jobs - completed);
  return drained;
}

const other = new Queue("other", { connection }).on("error", fail);
if (wants("p99")) {
  /** @param {{ data: Payload }} job */
  const handler = (job) => slowly(job.data, AbortSignal.timeout(TIMEOUT_S * 1000));
  new Worker("other", handler, { connection, ...FASTEST }).on("error", fail);
  figures.p99 = await paced((data) => other.add("job", data, GUARDS));
}
await warmDrains(measureDrain);
await coldBacklog(submitTo(other), (handle) => startWorker("other", handle));
if (wants("bulk")) figures.bulk = await warmBulk(submitTo(other));
if (wants("retries")) figures.retries = await warmBulk(submitTo(other, GUARDS));
if (wants("submit")) figures.submit = await warmCalls((data) => other.add("job", data));
finish();
