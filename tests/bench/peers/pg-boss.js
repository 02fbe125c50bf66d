// Measures pg-boss: submissions, and the drain of their jobs.

import { PgBoss } from "pg-boss";
import {
  RETRIES,
  TIMEOUT_S,
  address,
  bulk,
  coldBacklog,
  count,
  drain,
  fastest,
  figures,
  finish,
  wants,
  warmBulk,
  warmCalls,
  warmDrains,
} from "./measure.js";

/** @import { Payload } from "./measure.js" */

const FASTEST = { localConcurrency: 4, batchSize: 250, burstWhenBatchFull: true };
const GUARDS = { retryLimit: RETRIES, retryDelay: 1, retryBackoff: true, expireInSeconds: TIMEOUT_S };
const COMPLETED = "SELECT count(*)::int AS jobs FROM pgboss.job WHERE name = $1 AND state = 'completed'";

// An `error` event has no listener, so it ends the process.
const boss = new PgBoss({ connectionString: address });
await boss.start();

/**
 * Creates a queue, and returns the function that submits to it.
 * @param {string} queue
 * @returns {Promise<(payloads: Payload[]) => Promise<unknown>>}
 */
async function openQueue(queue, options = {}) {
  await boss.createQueue(queue, { ...options });
  return (payloads) =>
    boss.insert(
      queue,
      payloads.map((data) => ({ data })),
    );
}

/**
 * @param {string} queue
 * @param {(data: Payload) => void} handle
 */
function startWorker(queue, handle) {
  return boss.work(queue, fastest ? FASTEST : {}, async (/** @type {{ data: Payload }[]} */ batch) => {
    for (const job of batch) handle(job.data);
  });
}

let queues = 0;

/**
 * @param {number} jobs
 * @param {boolean} isGuarded
 */
async function measureDrain(jobs, isGuarded) {
  const queue = `jobs-${queues++}`;
  await bulk(jobs, await openQueue(queue, isGuarded ? GUARDS : {}));
  const drained = await drain(
    jobs,
    (handle) => startWorker(queue, handle),
    async () => (await boss.getDb().executeSql(COMPLETED, [queue])).rows[0].jobs,
  );
  await boss.offWork(queue);
  return drained;
}

// By default the worker pauses for two seconds after each job, so it needs no warm code and no long queue.
if (fastest) await warmDrains(measureDrain);
else if (wants("drain")) figures.drain = await measureDrain(Math.min(count, 100), false);

const submitAll = await openQueue("plain");
await coldBacklog(submitAll, (handle) => startWorker("plain", handle));
if (wants("bulk")) figures.bulk = await warmBulk(submitAll);
if (wants("retries")) figures.retries = await warmBulk(await openQueue("guarded", GUARDS));
if (wants("submit")) figures.submit = await warmCalls((data) => boss.send("plain", data));
finish();
