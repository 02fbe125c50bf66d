// Measures graphile-worker: submissions, the drain of their jobs, and jobs at a fixed rate.

import { Logger, makeWorkerUtils, run } from "graphile-worker";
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

const FASTEST = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
const GUARDS = { maxAttempts: RETRIES + 1 };

/** @type {(level: string, message: string) => void} */
const log = (level, message) => void (level === "error" && console.error(message));
const shared = { connectionString: address, maxPoolSize: 20, logger: new Logger(() => log) };
const preset = { worker: { ...shared, concurrentJobs: 16, ...(fastest ? FASTEST : {}) } };
const utils = await makeWorkerUtils(shared);
await utils.migrate();

/** @param {string} sql */
const query = (sql) => utils.withPgClient((/** @type {{ query(sql: string): unknown }} */ client) => client.query(sql));

/** @param {Payload[]} all */
const submitAll = (all, guards = {}) =>
  utils.addJobs(all.map((payload) => ({ identifier: "job", payload, ...guards })));

/** @param {(data: Payload) => unknown} job */
const startWorker = (job) => run({ preset, taskList: { job }, noHandleSignals: true });

/**
 * @param {number} jobs
 * @param {boolean} isGuarded
 */
async function measureDrain(jobs, isGuarded) {
  await bulk(jobs, (all) => submitAll(all, isGuarded ? GUARDS : {}));
  const runner = Promise.withResolvers();
  const drained = await drain(
    jobs,
    (job) => runner.resolve(startWorker(isGuarded ? withTimer(job) : job)),
    // A finished job is deleted.
    async () => jobs - (await query("SELECT count(*)::int AS open FROM graphile_worker._private_jobs")).rows[0].open,
  );
  await (await runner.promise).stop();
  await query("TRUNCATE graphile_worker._private_jobs");
  return drained;
}

if (wants("p99")) {
  await startWorker((data) => slowly(data, AbortSignal.timeout(TIMEOUT_S * 1000)));
  figures.p99 = await paced((data) => utils.addJob("job", data, GUARDS));
}
await warmDrains(measureDrain);
await coldBacklog(submitAll, startWorker);
if (wants("bulk")) figures.bulk = await warmBulk(submitAll);
if (wants("retries")) figures.retries = await warmBulk((all) => submitAll(all, GUARDS));
if (wants("submit")) figures.submit = await warmCalls((data) => utils.addJob("job", data));
finish();
