// Generates idempotency keys and execution ids for submits that have no key of their own. The server recognises a
// retried submit by them, and does not create a second execution.

/** The prefix lets the server delete the key once it lapses. The time keeps new keys together in an index. */
export function generatedKey(): string {
  const random = crypto.randomUUID();
  return `~lh${Date.now().toString(16)}${random.slice(0, 8)}${random.slice(24)}`;
}

/** The ids of one millisecond. Further ones borrow the next. */
const COUNT_MAX = 0xfff;

/** The time and the counter of the last id. `stamp` is that time as the first two groups of a UUID. */
const last = { ms: 0, count: 0, stamp: "" };

/**
 * Returns a UUID 7 with a counter and 62 random bits.
 * Each is greater than all earlier ones of this process, because ties in a queue go by the id.
 */
export function orderedUuid(nowMs: number): string {
  if (nowMs > last.ms || last.count === COUNT_MAX) {
    last.ms = Math.max(nowMs, last.ms + 1);
    last.count = 0;
    last.stamp = last.ms.toString(16).padStart(12, "0").replace(/.{8}/, "$&-");
  } else last.count++;
  return `${last.stamp}-${(0x7000 + last.count).toString(16)}${crypto.randomUUID().slice(18)}`;
}
