// Measures DBOS: workflows of ten steps, which run in the process of their callers.

import assert from "node:assert/strict";
import { DBOS } from "@dbos-inc/dbos-sdk";
import { STEPS, address, calls, check, count, fastest, figures, finish, warmUp } from "./measure.js";

/** @param {import("./measure.js").Payload} data */
async function ten(data) {
  check(data);
  for (let step = 0; step < STEPS; step += 1) await DBOS.runStep(async () => step, { name: `step-${step}` });
}

const workflow = DBOS.registerWorkflow(ten);
DBOS.setConfig({
  name: "bench",
  systemDatabaseUrl: address,
  enableOTLP: false,
  logLevel: "error",
  ...(fastest ? { systemDatabasePoolSize: 20 } : {}),
});
await DBOS.launch();

const warm = await calls(warmUp, workflow, 1000);
figures.steps = await calls(count, workflow);
const stored = await DBOS.listWorkflows({ status: "SUCCESS", loadInput: false, loadOutput: false });
assert.equal(stored.length, warm.finished + figures.steps.finished);
finish();
