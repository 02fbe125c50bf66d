// The measurements that the scripts of all peers share.
//
// A script takes `default|fastest COUNT ADDRESS`. It prints `figure NAME FINISHED SECONDS whole|cut` for each figure,
// after it has checked the store. Ours take `plain` for their defaults, because their drains are never cut off.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const PAYLOAD_BYTES = 1024;
const BULK = 500;
const BULK_CALLERS = 4;
const CALLERS = 16;
const CALLS_MS = 1500;
const CUT_OFF_MS = 3000;

export const STEPS = 10;

export const fastest = process.argv[2] === "fastest";
export const count = Number(process.argv[3]);
export const address = String(process.argv[4]);

/** The jobs that run before the clock starts, so that Node has compiled the hot code. */
export const warmUp = Math.min(count, 10_000);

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
 * Prints the figures and ends the process with all its connections.
 * @param {Record<string, Figure>} figures
 */
export function finish(figures) {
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
 * Drains a queue until the store has recorded the last completion. A default setting is cut off after 3 seconds.
 * @param {number} jobs
 * @param {(handle: (data: Payload) => void) => unknown} start Starts the worker.
 * @param {() => Promise<number> | number} recorded Returns the completions that the store has recorded.
 * @returns {Promise<Figure>}
 */
export async function drain(jobs, start, recorded) {
  let ran = 0;
  const began = performance.now();
  const cut = await new Promise((resolve) => {
    if (process.argv[2] === "default") setTimeout(resolve, CUT_OFF_MS, true);
    start((data) => {
      check(data);
      if (++ran === jobs) resolve(false);
    });
  });
  let finished = await recorded();
  while (!cut && finished < jobs) finished = await sleep(2).then(recorded);
  assert.ok(finished <= ran && ran <= jobs, `of ${jobs} jobs, ${ran} have run and ${finished} are recorded`);
  return { finished, seconds: secondsSince(began), cut };
}

/** The method `hold` of a counter waits for it, so that a backlog forms. */
export const held = Promise.withResolvers();

/**
 * Measures durable counters, whose method `add` returns the new count.
 * @param {(key: string) => Promise<number>} add Calls `add` and waits for its result.
 * @param {(key: string, method: "add" | "hold") => Promise<unknown>} send Stores a message.
 * @returns {Promise<Record<string, Figure>>}
 */
export async function counters(add, send) {
  let used = 0;
  let asked = 0;
  const newKey = async () => assert.equal(await add(`key-${used++}`), 1);
  const keys = await warmCalls(newKey);
  const ask = await calls(count, async () => assert.equal(await add("warm"), ++asked), CALLS_MS, 1);

  await send("hot", "hold");
  await calls(count - 1, () => send("hot", "add"), Infinity);
  const began = performance.now();
  held.resolve(undefined);
  assert.equal(await add("hot"), count);
  return { keys, ask, hot: { finished: count, seconds: secondsSince(began) } };
}
