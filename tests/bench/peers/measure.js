// The measurements that the scripts of all peers share.
//
// A script takes `default|fastest COUNT FIGURES ADDRESS`, with the names of the figures joined by commas. It prints
// `figure NAME FINISHED SECONDS whole|cut` for each of them, after it has checked the store.
// Ours take `plain` for their defaults, because their drains are never cut off.
// The figure `cold` needs an earlier process with `fill` on the same store.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const PAYLOAD_BYTES = 1024;
const BULK = 500;
const BULK_CALLERS = 4;
const CALLERS = 16;
const CALLS_MS = 1500;
const CUT_OFF_MS = 3000;
const PACE_PER_S = 100;
const PACED_TASKS = 1000;
const WORK_MS = 20;
const HOT_MESSAGES = 500;
const COLD_FACTOR = 10;

export const STEPS = 10;
export const RETRIES = 5;
export const TIMEOUT_S = 60;

export const fastest = process.argv[2] === "fastest";
export const count = Number(process.argv[3]);
export const address = String(process.argv[5]);

/** @param {string[]} names Returns true if one of these figures is asked for. */
export function wants(...names) {
  return String(process.argv[4])
    .split(",")
    .some((name) => names.includes(name));
}

/** The jobs that run before the clock starts, so that Node has compiled the hot code. */
export const warmUp = Math.min(count, 5000);

/** @typedef {{ text: string }} Payload */
/** @typedef {{ finished: number, seconds: number, cut?: boolean }} Figure */

/** @returns {Payload} Random text of 1 KiB. */
export function payload() {
  return { text: randomBytes((PAYLOAD_BYTES * 3) / 4).toString("base64") };
}

/** @param {Payload} data Throws unless it has arrived whole. */
export function check(data) {
  assert.equal(data.text.length, PAYLOAD_BYTES);
}

/** @param {number} began */
export function secondsSince(began) {
  return (performance.now() - began) / 1000;
}

/**
 * Repeats an attempt until it succeeds, and throws its last error after 30 seconds.
 * @template T
 * @param {() => Promise<T>} attempt
 */
export async function eventually(attempt) {
  for (const began = performance.now(); ; await sleep(100)) {
    try {
      return await attempt();
    } catch (error) {
      if (secondsSince(began) > 30) throw error;
    }
  }
}

/** @type {Record<string, Figure>} The figures that `finish` prints. */
export const figures = {};

/** Prints the figures and ends the process with all its connections. */
export function finish() {
  for (const [name, { finished, seconds, cut }] of Object.entries(figures)) {
    console.log(`figure ${name} ${finished} ${seconds} ${cut ? "cut" : "whole"}`);
  }
  process.exit(0);
}

/**
 * Submits 500 jobs a call from four callers.
 * @param {number} jobs
 * @param {(payloads: Payload[]) => Promise<unknown>} submit
 * @returns {Promise<Figure>}
 */
export async function bulk(jobs, submit) {
  const left = Array.from({ length: jobs }, payload);
  const began = performance.now();
  const caller = async () => {
    while (left.length > 0) await submit(left.splice(-BULK));
  };
  await Promise.all(Array.from({ length: BULK_CALLERS }, caller));
  return { finished: jobs, seconds: secondsSince(began) };
}

/**
 * Measures a bulk submission after a smaller one.
 * @param {(payloads: Payload[]) => Promise<unknown>} submit
 */
export async function warmBulk(submit) {
  await bulk(warmUp, submit);
  return bulk(count, submit);
}

/**
 * Makes calls from 16 callers, each with one open at a time. No call starts after the time is over.
 * @param {number} most
 * @param {(data: Payload) => Promise<unknown>} call
 * @returns {Promise<Figure>}
 */
export async function calls(most, call, ms = CALLS_MS, callers = CALLERS) {
  let started = 0;
  const began = performance.now();
  const caller = async () => {
    const data = payload();
    while (started < most && performance.now() - began < ms) {
      started += 1;
      await call(data);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return { finished: started, seconds: secondsSince(began) };
}

/**
 * Measures calls after a second of the same.
 * @param {(data: Payload) => Promise<unknown>} call
 */
export async function warmCalls(call) {
  await calls(warmUp, call, 1000);
  return calls(count, call);
}

/**
 * Drains a queue. The clock runs from the first handler until the store has recorded the last completion, so it leaves
 * out the start and the stop of the worker. A default setting is cut off after 3 seconds.
 * @param {number} jobs
 * @param {(handle: (data: Payload) => void) => unknown} start Starts the worker.
 * @param {() => Promise<number> | number} recorded Returns the completions that the store has recorded.
 * @returns {Promise<Figure>}
 */
export async function drain(jobs, start, recorded) {
  let ran = 0;
  let began = 0;
  const cut = await new Promise((resolve) => {
    if (process.argv[2] === "default") setTimeout(resolve, CUT_OFF_MS, true);
    start((data) => {
      check(data);
      if (ran === 0) began = performance.now();
      if (++ran === jobs) resolve(false);
    });
  });
  let finished = await recorded();
  while (!cut && finished < jobs) finished = await sleep(2).then(recorded);
  assert.ok(finished <= ran && ran <= jobs, `of ${jobs} jobs, ${ran} have run and ${finished} are recorded`);
  return { finished, seconds: secondsSince(began), cut };
}

/**
 * Measures the plain drain and the one with retries and a timeout, each after a smaller one.
 * @param {(jobs: number, isGuarded: boolean) => Promise<Figure>} measure Submits a backlog and drains it.
 */
export async function warmDrains(measure) {
  for (const name of ["drain", "timeout"].filter((name) => wants(name))) {
    await measure(warmUp, name === "timeout");
    figures[name] = await measure(count, name === "timeout");
  }
}

/**
 * Gives a handler the cheapest possible timeout, for a peer that has none of its own.
 * @param {(data: Payload) => void} handle
 * @returns {(data: Payload) => void}
 */
export function withTimer(handle) {
  return (data) => {
    const timer = setTimeout(() => assert.fail("a job has timed out"), TIMEOUT_S * 1000);
    handle(data);
    clearTimeout(timer);
  };
}

/**
 * With `fill`, submits a large backlog. With `cold`, measures from the start of a worker until a tenth of it has run.
 * @param {(payloads: Payload[]) => Promise<unknown>} submit
 * @param {(handle: (data: Payload) => void) => unknown} start Starts the worker.
 */
export async function coldBacklog(submit, start) {
  if (wants("fill")) {
    for (let part = 0; part < COLD_FACTOR; part += 1) figures.fill = await bulk(count, submit);
  }
  if (!wants("cold")) return;

  let ran = 0;
  const began = performance.now();
  await new Promise((resolve) => {
    start((data) => {
      check(data);
      if (++ran === count) resolve(undefined);
    });
  });
  figures.cold = { finished: count, seconds: secondsSince(began) };
}

/** @type {Map<string, (time: number) => void>} Receives the end of each paced task, by its text. */
const awaited = new Map();

/**
 * Handles a paced task.
 * @param {Payload} data
 * @param {AbortSignal} [signal] The timeout of a peer that has none of its own.
 */
export async function slowly(data, signal) {
  await sleep(WORK_MS, undefined, { signal });
  const ended = awaited.get(data.text);
  assert.ok(ended && awaited.delete(data.text), "a task is damaged, or has run twice");
  ended(performance.now());
}

/**
 * Submits tasks for `slowly` at a fixed rate. The figure's seconds are the p99 from a task's due time to its end.
 * The bench reads the processor time of all processes when it sees the two marks.
 * @param {(data: Payload) => Promise<unknown>} submit
 * @returns {Promise<Figure>}
 */
export async function paced(submit) {
  /** @type {(data: Payload) => Promise<number>} */
  const run = async (data) => {
    const ended = new Promise((resolve) => awaited.set(data.text, resolve));
    await submit(data);
    return ended;
  };
  await calls(warmUp, () => run(payload()), 1000);
  const tasks = Array.from({ length: Math.min(count, PACED_TASKS) }, payload);
  console.log("paced begins");
  const began = performance.now();
  const running = [];
  for (const [place, data] of tasks.entries()) {
    const due = began + (place * 1000) / PACE_PER_S;
    await sleep(Math.max(0, due - performance.now()));
    running.push(run(data).then((ended) => ended - due));
  }
  const times = (await Promise.all(running)).sort((one, other) => one - other);
  console.log("paced ends");
  await sleep(200);
  return { finished: times.length, seconds: Number(times[Math.ceil(times.length * 0.99) - 1]) / 1000 };
}

/** The method `hold` of a counter waits for it, so that a backlog forms. */
export const held = Promise.withResolvers();

/**
 * Measures durable counters, whose method `add` returns the new count.
 * @param {(key: string) => Promise<number>} add Calls `add` and waits for its result.
 * @param {(key: string, method: "add" | "hold") => Promise<unknown>} send Stores a message.
 */
export async function counters(add, send) {
  let used = 0;
  let asked = 0;
  const newKey = async () => assert.equal(await add(`key-${used++}`), 1);
  const sameKey = async () => assert.equal(await add("warm"), ++asked);
  await calls(warmUp, newKey, 1000);
  if (wants("keys")) figures.keys = await calls(count, newKey);
  if (wants("ask")) figures.ask = await calls(count, sameKey, CALLS_MS, 1);
  if (!wants("hot")) return;

  const messages = Math.min(count, HOT_MESSAGES);
  await send("hot", "hold");
  await calls(messages - 1, () => send("hot", "add"), Infinity);
  const began = performance.now();
  held.resolve(undefined);
  assert.equal(await add("hot"), messages);
  figures.hot = { finished: messages, seconds: secondsSince(began) };
}
