// The real timers and clock. A test's fake ones would stall requests and leases, because the server's time goes on.
// Jest replaces only the globals. Other runners patch Node's modules too, so these are read at the import.
import { builtin, isNode } from "./node.js";

type Timers = Pick<typeof globalThis, `${"set" | "clear"}${"Timeout" | "Interval"}` | "setImmediate">;

const timers: Timers = isNode ? builtin("node:timers") : globalThis;

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;

export const performance: { now(): number } = (isNode ? builtin("node:perf_hooks") : globalThis).performance;

let realNextTick: typeof nextTick | undefined;

/** Jest fakes `nextTick` on its copy of `process`, which `node:process` returns too. */
export function nextTick(callback: () => void): void {
  (realNextTick ??= builtin("node:vm").runInThisContext("process.nextTick") as typeof nextTick)(callback);
}
