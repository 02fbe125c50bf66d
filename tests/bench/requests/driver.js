// Follows the commands of `bench requests` with the TypeScript SDK. `src/requests/driver.rs` describes them.

import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Worker, actor, method, task } from "../../../sdks/typescript/dist/index.js";

/** @typedef {"default" | "actor"} Setting */

const CALLERS = 16;
const TEXT = "x".repeat(1022);

const job = /** @type {typeof task<string, void>} */ (task)("job");
const slow = /** @type {typeof task<string, void>} */ (task)("slow");
const ten = /** @type {typeof task<string, number>} */ (task)("ten");
const add = /** @type {typeof method<number, void>} */ (method)();
const Tally = actor("tally", { state: { count: 0 }, methods: { add } });

const client = new Client({ url: String(process.argv[2]) });

/** @type {Worker | undefined} */
let worker;
let promises = 0;

createHook({
  init(_id, type) {
    if (type === "PROMISE") promises += 1;
  },
}).enable();

/**
 * @param {string} url
 * @param {Setting} setting
 */
function workerOf(url, setting) {
  const made = new Worker("bench", { url });
  if (setting === "actor") {
    return made.actor(Tally, { add: (me, number) => assert.equal(me.state.count++, number) });
  }
  made.on(job, (text) => assert.equal(text, TEXT));
  made.on(slow, () => sleep(30), { steps: false });
  return made.on(ten, async (_text, steps) => {
    let sum = 0;
    for (let step = 0; step < 10; step += 1) sum += await steps.run(["step", step], () => 1);
    return sum;
  });
}

/**
 * Makes a call for each number, from callers that each have one open at a time.
 * @param {number} count
 * @param {(number: number) => Promise<unknown>} call
 */
async function calls(count, call) {
  let started = 0;
  const caller = async () => {
    while (started < count) await call(started++);
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
}

/** @param {{ name: string, url: string, setting: Setting, count: number, id: string }} command */
async function follow({ name, url, setting, count, id }) {
  switch (name) {
    case "start":
      worker = workerOf(url, setting);
      return void (await worker.start());
    case "stop":
      assert.ok(worker);
      return void (await worker.stop());
    case "submit":
      return calls(count, () => client.submit(job, TEXT));
    case "steps":
      return calls(count, async () => assert.equal(await (await client.submit(ten, TEXT)).result(), 10));
    case "ask":
      return calls(count, (key) => client.actor(Tally, String(key)).add(0));
    case "result":
      return client.execution(id).result();
    case "promises":
      return promises;
    default:
      throw new Error(`unknown command: ${name}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify((await follow(JSON.parse(line))) ?? null));
}
process.exit(0);
