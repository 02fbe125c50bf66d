// Measures graphile-worker: submissions, the drain of their jobs, and jobs at a fixed rate.

import { Logger, makeWorkerUtils, run } from "graphile-worker";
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

/** @param {number} jobs */
async function measure(jobs) {
  const submitted = await bulk(jobs, (all) => utils.addJobs(all.map((payload) => ({ identifier: "job", payload }))));
  const runner = Promise.withResolvers();
  const drained = await drain(
    jobs,
    (job) => runner.resolve(run({ preset, taskList: { job }, noHandleSignals: true })),
    // A finished job is deleted.
    async () => jobs - (await query("SELECT count(*)::int AS open FROM graphile_worker._private_jobs")).rows[0].open,
  );
  await (await runner.promise).stop();
  await query("TRUNCATE graphile_worker._private_jobs");
  return { bulk: submitted, drain: drained };
}

if (wants("p99")) {
  /** @param {import("./measure.js").Payload} data */
  const job = (data) => slowly(data, AbortSignal.timeout(TIMEOUT_S * 1000));
  await run({ preset, taskList: { job }, noHandleSignals: true });
  figures.p99 = await paced((data) => utils.addJob("job", data, GUARDS));
}
if (wants("bulk", "drain")) {
  await measure(warmUp);
  Object.assign(figures, await measure(count));
}
if (wants("submit")) figures.submit = await warmCalls((data) => utils.addJob("job", data));
if (wants("retries")) {
  figures.retries = await warmBulk((all) =>
    utils.addJobs(all.map((payload) => ({ identifier: "job", payload, ...GUARDS }))),
  );
}
finish();
