// Gives each call of a store a deadline, and moves several objects at once.
import { within } from "../core/time.js";
import type { Store } from "./stores.js";

const CALL_SECONDS = 60;

/** A store may fetch its whole list before it yields the first entry. */
const LIST_SECONDS = 3600;

/** An upload gets one more second for this many bytes. */
const BYTES_PER_SECOND = 64 << 10;

const TRANSFERS_MAX = 16;

/** Bounds the values that one call uploads at once, because each has encoded copies in memory. */
const UPLOAD_BYTES_MAX = 32 << 20;

const DOUBLINGS_MAX = 4;
const TIMEOUTS_KEPT = 1024;
const CHECK_MS = 250;

/** Returns true once nobody needs a transfer any more. */
export type IsAbandoned = () => boolean;

/** The names of the latest calls that timed out. Each doubles its next deadline, in case the object is just large. */
const timeouts: string[] = [];

export function withDeadlines(store: Store, isAbandoned?: IsAbandoned, wait = within): Store {
  async function call<T>(name: string, seconds: number, start: (signal: AbortSignal) => Promise<T>): Promise<T> {
    seconds <<= Math.min(timeouts.filter((late) => late === name).length, DOUBLINGS_MAX);
    const controller = new AbortController();
    const outcome = Promise.resolve(start(controller.signal));

    // Counting the checks, and not the clock, keeps a blocked event loop from timing out a healthy call.
    for (let waitedMs = 0; waitedMs < seconds * 1000; waitedMs += CHECK_MS) {
      if (await wait(CHECK_MS, outcome)) return outcome;
      if (isAbandoned?.()) {
        controller.abort();
        throw new Error("the task has ended");
      }
    }

    controller.abort();
    if (timeouts.push(name) > TIMEOUTS_KEPT) timeouts.shift();
    throw new Error(`timed out after ${seconds} s`);
  }

  async function entries() {
    const found = [];
    for await (const entry of store.list()) found.push(entry);
    return found;
  }

  return {
    put(name, data) {
      const seconds = CALL_SECONDS + Math.floor(data.length / BYTES_PER_SECOND);
      return call(name, seconds, (signal) => store.put(name, data, { signal }));
    },
    get: (name) => call(name, CALL_SECONDS, (signal) => store.get(name, { signal })),
    delete: (name) => call(name, CALL_SECONDS, (signal) => store.delete(name, { signal })),
    async *list() {
      yield* await call("", LIST_SECONDS, entries);
    },
  };
}

/** Does the work for each item. After a failure, no further work starts. */
export async function inParallel<T>(
  items: T[],
  work: (item: T, at: number) => Promise<void>,
  largestBytes = 0,
): Promise<void> {
  const fitting = Math.max(1, Math.floor(UPLOAD_BYTES_MAX / largestBytes));
  const waiting = items.entries();
  const failures: unknown[] = [];
  const drain = async () => {
    for (const [at, item] of waiting) {
      if (failures.length > 0) return;
      await work(item, at).catch((error: unknown) => failures.push(error));
    }
  };

  // All transfers end before an error is thrown, or retries would pile them up.
  await Promise.all(Array.from({ length: Math.min(items.length, TRANSFERS_MAX, fitting) }, drain));
  if (failures.length > 0) throw failures[0];
}
