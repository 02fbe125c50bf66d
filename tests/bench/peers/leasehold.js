// Measures the TypeScript SDK. This process is caller and worker of the server that its last argument names.

import { Client, Worker, task } from "../../../sdks/typescript/dist/index.js";
import {
  RETRIES,
  STEPS,
  TIMEOUT_S,
  address,
  bulk,
  check,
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

/** @param {number} jobs */
function work(jobs) {
  const worker = new Worker("bench", options);
  return drain(
    jobs,
    (handle) => {
      worker.on(job, handle, { steps: false });
      return worker.start();
    },
    // The stop ends once the server has answered the last report.
    () => worker.stop().then(() => jobs),
  );
}

/** @param {number} jobs */
async function measure(jobs) {
  return { bulk: await bulk(jobs, (all) => Promise.all(all.map((data) => submit(data)))), drain: await work(jobs) };
}

if (wants("p99")) {
  const worker = new Worker("bench", options);
  worker.on(guarded, (data) => slowly(data), { steps: false });
  await worker.start();
  figures.p99 = await paced((data) => submit(data, guarded));
  await worker.stop();
}
if (wants("bulk", "drain")) {
  await measure(warmUp);
  Object.assign(figures, await measure(count));
}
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
if (wants("retries")) figures.retries = await warmBulk((all) => Promise.all(all.map((data) => submit(data, guarded))));
if (wants("submit")) figures.submit = await warmCalls(submit);
console.log(`stored ${ended} ${submitted - ended}`);
finish();
