// The retry rule for HTTP 429. Such a call had no effect, so it is sent again after a pause.
import { advisedMs, isRefused, Refused } from "../core/errors.js";
import { backoffMs, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Reply } from "./transport.js";

/** How long a client retries a call that is refused for overload. */
export const OVERLOAD_MAX_MS = 30_000;

/** The subjects of a 429 that lasts until an operator acts or a long job ends, so that a quick retry is useless. */
const LASTING_LIMITS: unknown[] = ["store", "mailbox", "bulk_jobs", "backups", "key changes", "missing_node"];

/** Returns true if a node or a proxy was too busy for a call, and a retry is likely to succeed soon. */
export function isOverload(error: unknown): boolean {
  return error instanceof Refused && error.status === 429 && !LASTING_LIMITS.includes(error.details?.subject);
}

/** Like `isOverload`, but also true for a commit that a slow store has rolled back, as at the start of a burst. */
export const isBusy = (error: unknown): boolean => isOverload(error) || isRefused(error, "retry_exhausted");

/** Reads `Retry-After`. A date counts from the response's `Date`, because this machine's clock may be wrong. */
export function retryAfterMs(reply: Reply): number | undefined {
  const text = reply.header("retry-after")?.trim() ?? "";
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  // `Date.parse` also accepts texts such as "-1".
  const until = text.endsWith("GMT") ? Date.parse(text) : NaN;
  const now = Date.parse(reply.header("date") ?? "") || Date.now();
  return Number.isNaN(until) ? undefined : Math.max(until - now, 0);
}

/** Returns the error for a proxy's own 429. Its page is left out, because it may echo the token. */
export function rateLimited(url: string, reply: Reply): Refused {
  const message = `A proxy at ${url} returned HTTP 429; send fewer requests, or raise the proxy's rate limit.`;
  return new Refused(message, "resource_exhausted", 429, undefined, retryAfterMs(reply));
}

/** The pauses between the tries of one call, for `limitMs` from the first refusal. */
export class Backoff {
  #end?: number;
  #failures = 0;

  constructor(private readonly limitMs: number) {}

  /** Waits for the next try, at least as long as advised. Returns false immediately if that would pass the limit. */
  async wait(adviceMs: number, signal?: AbortSignal): Promise<boolean> {
    const now = performance.now();
    this.#end ??= now + this.limitMs;
    const pauseMs = Math.max(adviceMs, backoffMs(++this.#failures));
    if (now + pauseMs > this.#end) return false;

    await pause(pauseMs, signal);
    return true;
  }
}

/**
 * Sends a batch, and then resends the items that a busy node has refused, together and in order. The time limit starts
 * again whenever an item gets through.
 *
 * It throws only if the first request fails. The error of a later request becomes the result of that request's items,
 * because the other items have already taken effect.
 */
export async function sendBatch<Item, Result>(
  items: Item[],
  send: (items: Item[]) => Promise<(Result | Error)[]>,
): Promise<(Result | Error)[]> {
  const results = await send(items);
  let backoff = new Backoff(OVERLOAD_MAX_MS);
  let sent = items.length;
  while (results.some(isBusy)) {
    const refused = results.flatMap((result, at) => (isBusy(result) ? at : []));
    if (refused.length < sent) backoff = new Backoff(OVERLOAD_MAX_MS);
    if (!(await backoff.wait(Math.max(...refused.map((at) => advisedMs(results[at])))))) break;

    sent = refused.length;
    try {
      const later = await send(refused.map((at) => items[at]!));
      refused.forEach((at, index) => (results[at] = later[index]!));
    } catch (error) {
      return results.map((result) => (isBusy(result) ? (error as Error) : result));
    }
  }
  return results;
}
