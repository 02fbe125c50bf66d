// Measures the TypeScript SDK. This process is caller and worker of the server that its last argument names.

import { Client, Worker, task } from "../../../sdks/typescript/dist/index.js";
import {
  RETRIES,
  STEPS,
  TIMEOUT_S,
  address,
  bulk,
  check,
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
} from "./measure.js";

/** @import { Payload } from "./measure.js" */

const declare = /** @type {typeof task<Payload, void>} */ (task);
const job = declare("job");
const ten = declare("ten");
const guarded = declare("guarded", { retries: RETRIES, timeout: { seconds: TIMEOUT_S } });
const client = new Client({ url: address });
const options = { url: address, ...(fastest ? { slots: 100, prefetch: 500 } : {}) };
let submitted = 0;

/** @param {Payload} data */
function submit(data, kind = job) {
  submitted += 1;
  return client.submit(kind, data);
}

/** @param {Payload} data One tag has a value of its own, and the other is shared. */
function submitTagged(data) {
  submitted += 1;
  return client.submit(job, data, {
    tags: { "shop.order": `A-${submitted}`, "shop.customer": `C-${submitted % 100}` },
  });
}

/** @param {Payload[]} payloads */
const submitAll = (payloads, kind = job) => Promise.all(payloads.map((data) => submit(data, kind)));

/** Returns the stored completions. The server counts them in memory. */
async function completed() {
  return Number((await client.call("read_stats", { wait_ms: 20_000 })).total.states.completed);
}

/**
 * @param {number} jobs
 * @param {boolean} isGuarded
 */
async function measureDrain(jobs, isGuarded) {
  const kind = isGuarded ? guarded : job;
  const before = await completed();
  await bulk(jobs, (all) => submitAll(all, kind));

  const worker = new Worker("bench", options);
  const drained = await drain(
    jobs,
    (handle) => worker.on(kind, handle, { steps: false }).start(),
    async () => (await completed()) - before,
  );
  await worker.stop();
  return drained;
}

if (wants("p99")) {
  const worker = new Worker("bench", options);
  worker.on(guarded, (data) => slowly(data), { steps: false });
  await worker.start();
  figures.p99 = await paced((data) => submit(data, guarded));
  await worker.stop();
}
await warmDrains(measureDrain);
await coldBacklog(submitAll, (handle) => new Worker("bench", options).on(job, handle, { steps: false }).start());
if (wants("steps")) {
  const worker = new Worker("bench", options);
  worker.on(ten, async (data, steps) => {
    check(data);
    for (let step = 0; step < STEPS; step += 1) await steps.run(["step", step], () => step);
  });
  await worker.start();
  figures.steps = await warmCalls(async (data) => (await submit(data, ten)).result());
  await worker.stop();
}

// No worker runs from here on.
const ended = submitted;
if (wants("bulk")) figures.bulk = await warmBulk(submitAll);
if (wants("retries")) figures.retries = await warmBulk((all) => submitAll(all, guarded));
if (wants("submit")) figures.submit = await warmCalls(submit);
// No peer has tags, so these two serve to compare releases.
if (wants("tagged-bulk")) figures["tagged-bulk"] = await warmBulk((all) => Promise.all(all.map(submitTagged)));
if (wants("tagged-submit")) figures["tagged-submit"] = await warmCalls(submitTagged);
console.log(`stored ${ended} ${submitted - ended}`);
finish();
