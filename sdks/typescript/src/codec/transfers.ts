// Uploads and downloads a codec's large values. It repeats a transfer that gets no response, so that a hung connection
// does not block a task for ever, and it moves several objects at once.
//
// A hung transfer looks the same as a slow one. So the earlier requests keep running, and the first success wins. A
// *stall* is a wait that has run out and led to another request.
import { messageOf } from "../core/errors.js";
import { deferred, within } from "../core/time.js";
import { clearTimeout, setTimeout } from "../core/timers.js";
import { atomicPuts, type Store } from "./stores.js";

/** The wait before the second request. */
const PATIENCE_MS = 60_000;

/** Each wait is this many times longer than the last, because the requests may share a slow link. */
const GROWTH = 4;

/** An upload gets one more second for this many bytes. */
const BYTES_PER_SECOND = 64 << 10;

const TRANSFERS_MAX = 16;

/** Bounds the values that one call uploads at once, because each has encoded copies in memory. */
const UPLOAD_BYTES_MAX = 32 << 20;

/** The time between two checks of an unanswered transfer. */
const CHECK_MS = 250;

/** The time for which the other requests of a finished upload may continue. */
const LEFTOVER_MS = 3_600_000;

/** A task that waits for a transfer. */
export interface Waiter {
  /** Returns how long it can afford to wait for a response. */
  patienceMs(): number;
  /** Awaits a transfer without counting that time toward the task's timeout. */
  waiting<T>(wait: Promise<T>): Promise<T>;
  /** Returns true once nobody needs the transfer. */
  hasLeft(stalls: number): boolean;
  /** Shows a stall, or its end. */
  report(stall?: string): Promise<void>;
}

type Request<T> = (signal: AbortSignal) => Promise<T>;

/** Wraps a store so that it repeats unanswered requests. Tests replace `wait` to skip time. */
export function hedged(store: Store, waiter?: Waiter, wait = within): Pick<Store, "put" | "get"> {
  /** Returns the result of the first request, unless a later one succeeds before it. */
  async function race<T>(request: Request<T>, patienceMs: number, mayAbort: boolean): Promise<T> {
    const controller = new AbortController();
    const requests: Promise<T>[] = [];
    const send = () => {
      const sent = new Promise<T>((resolve) => resolve(request(controller.signal)));
      requests.push(sent);
      return sent;
    };
    const outcome = deferred<T>();
    send().then(outcome.resolve, outcome.reject);

    let stalls = 0;
    let waitedMs = 0;
    let lastFailure = "";
    try {
      while (!(await wait(CHECK_MS, outcome.promise))) {
        if (waiter?.hasLeft(stalls)) throw new Error("the task ended while it was waiting for the codec's store");
        // Counting the checks, and not the clock, keeps a blocked event loop from looking like a stall.
        waitedMs += CHECK_MS;
        if (waitedMs < patienceMs * GROWTH ** stalls) continue;

        // A store may reject a second request for an object while the first one is healthy.
        send().then(outcome.resolve, (error: unknown) => (lastFailure = `, and a retry failed: ${messageOf(error)}`));
        await waiter?.report(`the codec's store has not responded for ${Math.round(waitedMs / 1000)} s${lastFailure}`);
        stalls++;
        waitedMs = 0;
      }
    } finally {
      if (mayAbort) controller.abort();
      else abortLater(controller, requests);
    }

    if (stalls > 0) await waiter?.report();
    return outcome.promise;
  }

  function transfer<T>(request: Request<T>, uploadBytes = 0, mayAbort = true): Promise<T> {
    const patienceMs = PATIENCE_MS + 1000 * Math.floor(uploadBytes / BYTES_PER_SECOND);
    if (!waiter) return race(request, patienceMs, mayAbort);
    return waiter.waiting(race(request, Math.min(patienceMs, waiter.patienceMs()), mayAbort));
  }

  return {
    // Aborting a write halfway could truncate the object, in a store that writes in place.
    put: (name, data) =>
      // eslint-disable-next-line @typescript-eslint/unbound-method -- The function is only compared.
      transfer((signal) => store.put(name, data, { signal }), data.length, atomicPuts.has(store.put)),
    get: (name) => transfer((signal) => store.get(name, { signal })),
  };
}

/** Aborts the requests of an upload that are still open after `LEFTOVER_MS`, so that they free their connections. */
function abortLater(controller: AbortController, requests: Promise<unknown>[]): void {
  const timer = setTimeout(() => controller.abort(), LEFTOVER_MS);
  // Outside Node, a timer may be a number.
  timer.unref?.();
  void Promise.allSettled(requests).then(() => clearTimeout(timer));
}

/**
 * Does the work for several items at once, and for fewer if `largestBytes`, the size of the largest, would take too
 * much memory. After a failure, no further work starts.
 */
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
