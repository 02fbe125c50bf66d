// Measures pg-boss: bulk submissions, and the drain of their jobs.

import { PgBoss } from "pg-boss";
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
  wants,
  warmBulk,
  warmUp,
} from "./measure.js";

/** @import { Payload } from "./measure.js" */

const FASTEST = { localConcurrency: 4, batchSize: 250, burstWhenBatchFull: true };
const GUARDS = { retryLimit: RETRIES, retryDelay: 1, retryBackoff: true, expireInSeconds: TIMEOUT_S };
const COMPLETED = "SELECT count(*)::int AS jobs FROM pgboss.job WHERE name = $1 AND state = 'completed'";

// An `error` event has no listener, so it ends the process.
const boss = new PgBoss({ connectionString: address });
await boss.start();

/**
 * @param {string} queue
 * @param {number} jobs
 */
async function measure(queue, jobs) {
  await boss.createQueue(queue);
  const submitted = await bulk(jobs, (payloads) =>
    boss.insert(
      queue,
      payloads.map((data) => ({ data })),
    ),
  );
  const drained = await drain(
    jobs,
    (handle) =>
      boss.work(queue, fastest ? FASTEST : {}, async (/** @type {{ data: Payload }[]} */ batch) => {
        for (const job of batch) handle(job.data);
      }),
    async () => (await boss.getDb().executeSql(COMPLETED, [queue])).rows[0].jobs,
  );
  await boss.offWork(queue);
  return { bulk: submitted, drain: drained };
}

if (wants("bulk", "drain")) {
  // By default the worker pauses for two seconds after each job, so it needs no warm code and no long queue.
  if (fastest) await measure("warm", warmUp);
  Object.assign(figures, await measure("jobs", fastest ? count : Math.min(count, 100)));
}
if (wants("retries")) {
  await boss.createQueue("guarded", GUARDS);
  figures.retries = await warmBulk((all) =>
    boss.insert(
      "guarded",
      all.map((data) => ({ data })),
    ),
  );
}
finish();
