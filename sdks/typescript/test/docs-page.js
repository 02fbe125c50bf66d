// Runs the examples of one page on a test server. Its argument is a folder that scripts/snippets.js has written.
import assert from "node:assert";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "leasehold";
import { startEngine } from "leasehold/testing";
import { link } from "../dist/client/client.js";
import { Execution } from "../dist/client/execution.js";
import { Pool } from "../dist/worker/pool.js";
import { plan } from "../dist/worker/worker.js";

const folder = process.argv[2];
const { modules, prints, db } = JSON.parse(readFileSync(join(folder, "page.json"), "utf8"));
const engine = (globalThis.engine = await startEngine({ db }));
process.env.LEASEHOLD_URL = engine.url;

/** Replaces a method. The new one gets the object, the original call, and the arguments. */
function wrap(owner, name, wrapper) {
  const plain = owner[name];
  owner[name] = function (...args) {
    return wrapper(this, () => plain.apply(this, args), ...args);
  };
}

let output = "";
wrap(process.stdout, "write", (_, write, text) => ((output += text), write()));

// The page's own clients and workers behave as those of the test kit, so that they skip time.
for (const name of ["wait", "result"])
  wrap(Execution.prototype, name, (run, wait) => engine.client[link].skip(run.id).then(wait));
wrap(Pool.prototype, "start", (pool, start) => (pools.set(pool.plan.worker, pool), start()));
for (const name of ["start", "run"]) wrap(Worker.prototype, name, restart);
wrap(Worker.prototype, "stop", stop);

const pools = new Map();
const changed = new Set();
for (const name of ["on", "actor", "schedules"])
  wrap(Worker.prototype, name, (worker, add) => (changed.add(worker), add()));

async function stop(worker) {
  await pools.get(worker)?.stop(0, true); // An orderly stop would wait for its open poll.
  pools.get(worker)?.plan.handlers.clear(); // The kit would wait for the work of their lanes.
}

async function restart(worker) {
  changed.delete(worker);
  await stop(worker);
  await engine.start({ [plan]: { ...worker[plan], worker } });
}

try {
  for (const module of modules) {
    await import(join(folder, module));
    for (const worker of changed) await restart(worker);
    await engine.advance();
  }
} finally {
  await engine.stop();
}

const lines = output.split("\n");
for (const shown of prints.sort((one, other) => one.includes("…") - other.includes("…"))) {
  const pattern = new RegExp(`^${shown.replace(/[^\w…]/g, "\\$&").replaceAll("…", ".*")}$`);
  const at = lines.findIndex((line) => pattern.test(line));
  assert(at >= 0, `The page does not print "${shown}"; the other lines are ${JSON.stringify(lines)}`);
  lines.splice(at, 1);
}
// An example may leave a server listening.
process.exit();
