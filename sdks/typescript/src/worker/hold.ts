// Holds back the renewals of a lease around its timeout. Only a renewal makes the server time an attempt out, so this
// gives a task back the time that it has lost to retries or in a queue, and lets a delayed report arrive.
//
// A *hold* is that period without renewals. A *loss* is a span of time that was not the handler's own. The thread that
// sends the renewals reads the length of each hold from shared memory.
import type { Lease } from "./lease.js";
import { POLL_WAIT_MS } from "./polls.js";
import { WAIT_MAX_MS } from "./start.js";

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
  /** The longest wait before the start that it can make up for without losing the lease. */
  readonly #waitMaxMs: number = Infinity;
  /** False if the poll's response was delayed for longer than the hold can make up for. */
  readonly #coversResponse: boolean = true;
  /** The losses, ordered by their start. They may overlap. */
  readonly #losses: Loss[] = [];
  #isReporting = false;

  constructor(
    private readonly lease: Lease,
    private readonly timeoutAt: number,
  ) {
    const { unreadMs, transitMs } = lease.start.delivery;
    // The claim may be this much older than it seems, so the hold must begin earlier by as much.
    let earlyMs = unreadMs;
    if (lease.task.terms.timeout_allows_prefetch) {
      const slackMs = lease.task.lease_ttl_ms / 2 - MARGIN_MS;
      // Within a poll's wait for work, a slow response looks the same as a late claim.
      earlyMs = Math.min(Math.max(unreadMs, transitMs + POLL_WAIT_MS), slackMs - WAIT_MAX_MS);
      this.#waitMaxMs = slackMs - earlyMs;
      this.#coversResponse = Math.max(unreadMs, transitMs) <= earlyMs;
    }
    this.beginsAt = timeoutAt - earlyMs - MARGIN_MS;
  }

  get isActive(): boolean {
    const now = this.lease.now();
    return now >= this.beginsAt && now < this.#endsAt;
  }

  /** Returns true if half of the lease is enough to make up for the poll's response and for this wait. */
  covers(waitedMs: number): boolean {
    return this.#coversResponse && waitedMs <= this.#waitMaxMs;
  }

  /** Counts the wait since the poll's response as lost, as far as the lease allows. */
  makeUpWait(waitedMs: number): void {
    const from = this.lease.now() - waitedMs;
    this.#addLoss({ from, to: from + Math.min(waitedMs, this.#waitMaxMs) });
  }

  /** Counts the time since `from` as lost, until the returned function is called. */
  beginLoss(from: number): () => void {
    const loss = { from, to: Infinity };
    this.#addLoss(loss);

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

  #addLoss(loss: Loss): void {
    this.#losses.splice(this.#losses.findLastIndex((other) => other.from <= loss.from) + 1, 0, loss);
    this.#tellKeeper();
  }

  /** The end of the hold: the timeout plus the lost time. Without a loss, the hold is empty. */
  get #endsAt(): number {
    const lostMs = this.#isReporting ? Infinity : this.#lostMs;
    if (lostMs === 0) return this.beginsAt;
    // The server enforces a deadline by itself, and a renewal tells the handler of it.
    return Math.min(this.timeoutAt + lostMs, this.lease.task.terms.deadline_at ?? Infinity);
  }

  /** The total of the losses, in which overlapping ones count once. */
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
