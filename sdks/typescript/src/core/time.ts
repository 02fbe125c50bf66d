// Helpers for times, pauses and promises. They use the real timers of `timers.ts`, which a test's fake timers leave
// alone.
import { type Duration, toMs } from "./duration.js";
import { isNode } from "./node.js";
import { clearTimeout, setImmediate, setTimeout } from "./timers.js";

export { type Duration, ifNegative, toMs } from "./duration.js";

/** A timer with a longer delay would fire immediately. */
const TIMER_MAX_MS = 2 ** 31 - 1;

/**
 * Returns true for a timestamp that was surely meant in seconds. As milliseconds, it would lie between 1970 and 1973.
 */
export const isInSeconds = (time: number): boolean => time >= 1e9 && time < 1e11;

/** Returns milliseconds since 1970. */
export function epochMs(time: Date, field: string): number {
  if (!(time instanceof Date) || Number.isNaN(time.getTime())) throw new TypeError(`${field} must be a valid Date`);
  return time.getTime();
}

/** Returns the time that `when` names, where a duration counts from `now`. */
export async function timeOf(when: Duration | Date, field: string, now: () => Promise<number>): Promise<number> {
  return when instanceof Date ? epochMs(when, field) : toMs(when, field) + (await now());
}

/** Resolves after a time, or as soon as the signal aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, signal?.aborted ? 0 : Math.min(ms, TIMER_MAX_MS));
    signal?.addEventListener("abort", done);
  });
}

/** Returns a pause that begins at `firstMs`, and doubles with each of the `earlier` ones up to `mostMs`. */
export function doublingMs(earlier: number, firstMs: number, mostMs: number): number {
  return Math.min(firstMs * 2 ** earlier, mostMs);
}

/** Returns the pause before a repeat: it doubles from 20 ms up to `most`, with jitter. */
export function backoffMs(failures: number, most = 1000): number {
  return doublingMs(failures, 20, most) * (0.5 + Math.random() / 2);
}

/** Waits for a promise, but not beyond a time. Returns false if the time has run out. */
export function within(ms: number, promise: Promise<unknown>): Promise<boolean> {
  // Ending a `pause` would need an abort, which builds an exception with a stack trace.
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(false), Math.min(ms, TIMER_MAX_MS));
    void promise.then(() => resolve(true), reject).then(() => clearTimeout(timer));
  });
}

/** Waits for a promise, but throws the signal's reason as soon as it aborts. */
export function unlessAborted<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  if (!signal) return promise;
  const aborted = deferred<never>();
  const abort = () => aborted.reject(signal.reason);
  if (signal.aborted) abort();
  signal.addEventListener("abort", abort);
  return Promise.race([promise, aborted.promise]).finally(() => signal.removeEventListener("abort", abort));
}

/**
 * Resolves once all promises that can go on without I/O have done so.
 * Outside Node it resolves immediately, because `setImmediate` is missing there or may be a stub that throws.
 */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => (isNode ? setImmediate(resolve) : resolve()));
}

/** `PromiseWithResolvers`, which an application with an older `lib` setting does not know. */
export interface Deferred<T> {
  promise: Promise<T>;
  resolve: (value: T) => void;
  reject: (error: unknown) => void;
}

/** `Promise.withResolvers`, for a promise that has no value by default. */
export const deferred = <T = void>(): Deferred<T> => Promise.withResolvers<T>();

/**
 * Keeps the rejection of a promise that may never be awaited from ending the process. An `await` still gets the error.
 */
export function optional<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
