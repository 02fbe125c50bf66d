// Provides the real timers and clock, even in a test that fakes them. Fake timers would stall requests and lease
// renewals while the server's time goes on.
//
// Jest replaces only the globals. Other runners patch Node's modules too, so the functions are captured on import.
import { builtin, isNode } from "./node.js";

type Timers = Pick<typeof globalThis, `${"set" | "clear"}${"Timeout" | "Interval"}` | "setImmediate">;

const timers: Timers = isNode ? builtin("node:timers") : globalThis;

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;

export const performance: { now(): number } = (isNode ? builtin("node:perf_hooks") : globalThis).performance;

let realNextTick: typeof nextTick | undefined;

/**
 * The real `process.nextTick`. Jest fakes it on its copy of `process`, which `node:process` returns too, so it is
 * fetched from outside Jest's sandbox.
 */
export function nextTick(callback: () => void): void {
  (realNextTick ??= builtin("node:vm").runInThisContext("process.nextTick") as typeof nextTick)(callback);
}
