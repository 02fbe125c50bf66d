// Measures Restate: submissions, the drain of their backlog, handlers of ten steps, and virtual objects.
//
// This process is caller and service. `offline.sh` starts the server.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { createServer } from "node:http2";
import { text } from "node:stream/consumers";
import { createEndpointHandler, object, service } from "@restatedev/restate-sdk";
import {
  STEPS,
  calls,
  check,
  count,
  counters,
  eventually,
  fastest,
  figures,
  finish,
  held,
  payload,
  wants,
  warmCalls,
  warmUp,
} from "./measure.js";

/** @import { Payload } from "./measure.js" */

/** The limit of concurrent invocations that `offline.sh` gives the fastest setting. */
const SLOTS = 256;

const ingress = "http://127.0.0.1:8080";
const admin = "http://127.0.0.1:9070";
const agent = new Agent({ keepAlive: true });

/**
 * Posts JSON and returns the answer. `fetch` would take more of the processor from the server.
 * @param {string} url
 * @param {unknown} body
 */
async function post(url, body) {
  const headers = { "content-type": "application/json", accept: "application/json" };
  const [response] = await once(request(url, { method: "POST", agent, headers }).end(JSON.stringify(body)), "response");
  const answer = await text(response);
  assert.ok(response.statusCode < 300, `${url}: ${response.statusCode} ${answer}`);
  return answer;
}

const OPEN = "SELECT count(*) AS open FROM sys_invocation_status WHERE status <> 'completed'";

/** Handlers of jobs wait for it. */
let gate = Promise.resolve();
let entered = 0;
let lastEntry = 0;

const handlers = {
  /** @type {(context: unknown, data: Payload) => Promise<void>} */
  job: async (_, data) => {
    check(data);
    entered += 1;
    lastEntry = performance.now();
    await gate;
  },
  /** @type {(context: { run(name: string, body: () => number): Promise<number> }, data: Payload) => Promise<void>} */
  ten: async (context, data) => {
    check(data);
    for (let step = 0; step < STEPS; step += 1) await context.run(`step-${step}`, () => step);
  },
};

/** @param {Payload} data */
const send = (data) => post(`${ingress}/bench/job/send`, data);

/** @param {Payload} data */
const ten = (data) => post(`${ingress}/bench/ten`, data);

/** @param {number} jobs Waits until exactly so many have run, and the store has no open invocation. */
async function settled(jobs) {
  await eventually(async () => {
    assert.equal(entered, jobs);
    assert.equal(JSON.parse(await post(`${admin}/query`, { query: OPEN })).rows[0].open, 0);
  });
}

/** The text of a new state. A handler that runs again must store the same. */
const firstText = payload();

/** @typedef {Payload & { count: number }} Profile */

const counter = {
  /** @type {(context: { get(name: string): Promise<number | null>, set(name: string, to: number): void }) => Promise<number>} */
  add: async (context) => {
    const next = ((await context.get("count")) ?? 0) + 1;
    context.set("count", next);
    return next;
  },
  /** @type {(context: { get(name: string): Promise<Profile | null>, set(name: string, to: Profile): void }) => Promise<number>} */
  update: async (context) => {
    const profile = (await context.get("profile")) ?? { ...firstText, count: 0 };
    context.set("profile", { ...profile, count: profile.count + 1 });
    return profile.count + 1;
  },
  hold: () => held.promise,
};

const services = [service({ name: "bench", handlers }), object({ name: "counter", handlers: counter })];
const server = createServer(createEndpointHandler({ services, logger() {} }));
await once(server.listen(0, "127.0.0.1"), "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
await eventually(() => post(`${admin}/deployments`, { uri: `http://127.0.0.1:${port}` }));
// The query succeeds once every partition serves.
await settled(0);

/** By default Restate starts each invocation at once, so there is no backlog to drain. */
async function submitOnly() {
  const warm = await calls(warmUp, send, 1000);
  figures.submit = await calls(count, send);
  await settled(warm.finished + figures.submit.finished);
}

/** Jobs that wait at the gate fill all slots. They are not counted, and the submissions behind them form the backlog. */
async function submitAndDrain() {
  const warm = await calls(warmUp, send, 1000);
  await settled(warm.finished);
  entered = 0;
  let open = () => {};
  gate = new Promise((resolve) => (open = resolve));
  await calls(SLOTS, send, Infinity);
  await eventually(async () => assert.equal(entered, SLOTS));
  figures.submit = await calls(count, send);
  assert.equal(entered, SLOTS);

  // Only a slow query shows the completions, so the clock stops at the last handler.
  const began = performance.now();
  open();
  await settled(SLOTS + figures.submit.finished);
  figures.drain = { finished: figures.submit.finished, seconds: (lastEntry - began) / 1000 };
}

/**
 * Measures updates of one key with a state of 1 KiB, and checks its count.
 * @param {string} key
 * @param {number} callers
 */
async function updates(key, callers) {
  const update = () => post(`${ingress}/counter/${key}/update`, null);
  const warm = await calls(warmUp, update, 1000, callers);
  const figure = await calls(count, update, undefined, callers);
  assert.equal(Number(await update()), warm.finished + figure.finished + 1);
  return figure;
}

if (wants("update")) figures.update = await updates("update", 1);
if (wants("updates")) figures.updates = await updates("updates", 64);
if (wants("steps")) figures.steps = await warmCalls(ten);
if (wants("submit", "drain")) await (fastest ? submitAndDrain() : submitOnly());
if (wants("ask", "hot", "keys")) {
  await counters(
    async (key) => Number(await post(`${ingress}/counter/${key}/add`, null)),
    (key, method) => post(`${ingress}/counter/${key}/${method}/send`, null),
  );
}
finish();
