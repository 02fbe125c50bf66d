// Keeps the requests of an edge runtime from sharing promises, although they share one client.
//
// Such a runtime drops a request's timers and fetches when that request ends, or when its caller disconnects.
// Another request that waits for them, in a batch or behind a key, would hang. api/tickets.ts keeps the order of keys.
//
// On these platforms, batching and the limit on concurrent requests apply only to calls that you start together, as in
// one `Promise.all`. Ordered calls that you start separately are sent one at a time.
//
// If the platform cancels a request during an ordered call, the next call with the same key is delayed by up to about 2
// seconds.
import { isEdge } from "./node.js";

/**
 * Returns a getter for an object that holds pending promises. Outside edge runtimes there is only one such object.
 * An edge runtime does not identify the current request, so only calls without an `await` between them share one.
 */
export function perRequest<T>(create: () => T): () => T {
  let current: T | undefined;
  return () => {
    const value = (current ??= create());
    if (isEdge) {
      // Every call schedules this, because a request that is terminated may not run its microtasks.
      void Promise.resolve().then(() => {
        if (current === value) current = undefined;
      });
    }
    return value;
  };
}
