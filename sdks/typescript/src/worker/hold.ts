// Holds back the renewals of a lease around its timeout. Only a renewal makes the server time an attempt out, so this
// gives a task back the time that it has lost to retries or in a queue, and lets a delayed report arrive.
import type { Lease } from "./lease.js";

/** A hold begins this long before the timeout, because a renewal needs time to arrive. */
const MARGIN_MS = 1000;

const LENGTH_MAX_MS = 2 ** 32 - 1;

/** A span of lost time. It has no end while its call is being retried. */
interface Loss {
  from: number;
  to: number;
}

/** All its times are the server's, as `Lease.now` estimates them. */
export class RenewalHold {
  readonly beginsAt: number;
  /** The losses, ordered by their start. They may overlap. */
  readonly #losses: Loss[] = [];
  #isReporting = false;

  constructor(
    private readonly lease: Lease,
    private readonly timeoutAt: number,
  ) {
    const { unreadMs, transitMs } = lease.start.delivery;
    const earlyMs = lease.task.terms?.timeout_allows_prefetch ? Math.max(unreadMs, transitMs) : unreadMs;
    this.beginsAt = timeoutAt - earlyMs - MARGIN_MS;
  }

  get isActive(): boolean {
    const now = this.lease.now();
    return now >= this.beginsAt && now < this.#endsAt;
  }

  /** Counts the time since `from` as lost, until the returned function is called. */
  beginLoss(from: number): () => void {
    const loss = { from, to: Infinity };
    this.#losses.splice(this.#losses.findLastIndex((other) => other.from <= from) + 1, 0, loss);
    this.#tellKeeper();

    return () => {
      loss.to = this.lease.now();
      this.#tellKeeper();
    };
  }

  /** A run that has ended in time must not time out, however long its report takes. */
  setReporting(isReporting: boolean): void {
    this.#isReporting = isReporting;
    this.#tellKeeper();
  }

  get #endsAt(): number {
    const lostMs = this.#isReporting ? Infinity : this.#lostMs;
    if (lostMs === 0) return this.beginsAt;
    // The server enforces a deadline by itself, and a renewal tells the handler of it.
    return Math.min(this.timeoutAt + lostMs, this.lease.task.terms?.deadline_at ?? Infinity);
  }

  get #lostMs(): number {
    let lostMs = 0;
    let countedUntil = 0;
    for (const { from, to } of this.#losses) {
      // The handler had used up its time before this loss.
      if (from > this.timeoutAt + lostMs) break;
      if (to <= countedUntil) continue;
      lostMs += to - Math.max(from, countedUntil);
      countedUntil = to;
    }
    return lostMs;
  }

  #tellKeeper(): void {
    const { delivery, index } = this.lease.start;
    Atomics.store(delivery.holdsMs, index, Math.min(Math.max(this.#endsAt - this.beginsAt, 0), LENGTH_MAX_MS));
  }
}
