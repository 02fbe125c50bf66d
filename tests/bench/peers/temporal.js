// Measures Temporal's development server, which `offline.sh` starts. This process is caller and worker.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { Client } from "@temporalio/client";
import { DefaultLogger, NativeConnection, Runtime, Worker } from "@temporalio/worker";
import { STEPS, calls, count, eventually, fastest, figures, finish, payload, warmCalls } from "./measure.js";

Runtime.install({ logger: new DefaultLogger("ERROR") });

// An eager start needs a client that shares the worker's connection.
const connection = await eventually(() => NativeConnection.connect({ address: "127.0.0.1:7233" }));
const client = new Client({ connection });
const worker = await Worker.create({
  connection,
  taskQueue: "bench",
  workflowsPath: `${import.meta.dirname}/temporal-workflows.js`,
  activities: { body: async (/** @type {number} */ step) => step },
});

/** @param {import("./measure.js").Payload} data */
async function call(data) {
  const options = { taskQueue: "bench", workflowId: randomUUID(), requestEagerStart: fastest };
  assert.equal(await client.workflow.execute("ten", { ...options, args: [data, STEPS, fastest] }), data.text.length);
}

// A worker that fails rejects this promise, which ends the process.
void worker.run();
// By default one call of each caller takes many seconds, so a single call warms up.
await call(payload());
figures.steps = await (fastest ? warmCalls(call) : calls(count, call));
finish();
