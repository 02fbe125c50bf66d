// Sizes the prefetch of a worker that has no `prefetch` setting.
//
// A worker claims tasks beyond its free slots, so that short handlers need not wait for a poll. That prefetch is
// *earned*: it starts at 0, and grows by at most one with each task that finishes quickly.
import { performance } from "../core/timers.js";
import type { Assignment, Lease } from "./lease.js";

/** The running time that the prefetched tasks should add up to. */
const AHEAD_MS = 50;

/** The longest time in a slot that still earns a prefetch. */
const SHORT_MS = 10;

const TASKS_MAX = 512;
const BYTES_MAX = 4 << 20;

/** The approximate number of recent tasks that the moving averages cover. */
const WINDOW = 256;

/**
 * The least `max_reclaim_count` of a prefetched task. If the worker is killed, each waiting task uses up one reclaim.
 */
const RECLAIMS_MIN = 10;

type Terms = Assignment["terms"];

const hasRateOrDeadline = (terms: Terms) => !!(terms.quota_policy_id ?? terms.deadline_at ?? terms.start_by);

/** Returns true for a rate or a time limit. Both count from the claim. */
export function countsFromClaim(terms: Terms): boolean {
  return hasRateOrDeadline(terms) || !!terms.attempt_timeout_at;
}

/** Returns true if a wait in the queue can change neither the task's outcome nor the turns of a fair lane. */
export function mayBePrefetched({ group, task: { actor, fair, terms, lease_reclaim_count } }: Lease): boolean {
  if (fair || actor || group || hasRateOrDeadline(terms) || terms.budget_ids?.length) return false;
  if (terms.attempt_timeout_at && !terms.timeout_allows_prefetch) return false;
  return lease_reclaim_count === 0 && terms.max_reclaim_count >= RECLAIMS_MIN;
}

export class Earned {
  #finished = 0;
  #meanMs = 0;
  #meanBytes = 0;

  constructor(private readonly slots: number) {}

  /** Counts a task that leaves its slot. One that may not be prefetched starts the count anew: more may follow. */
  note(lease: Lease): void {
    if (!mayBePrefetched(lease)) return this.reset();
    const { slotAt, task } = lease;
    const weight = 1 / Math.min(++this.#finished, WINDOW);
    this.#meanMs += (performance.now() - slotAt - this.#meanMs) * weight;
    this.#meanBytes += (task.payload.length - this.#meanBytes) * weight;
  }

  reset(): void {
    this.#finished = 0;
  }

  /** Returns the tasks that may wait. A slot whose handler already runs long takes none of them soon. */
  prefetch(running: Iterable<Lease> = []): number {
    if (this.#finished === 0 || this.#meanMs > SHORT_MS) return 0;
    const longSince = performance.now() - SHORT_MS;
    let quick = this.slots;
    for (const { slotAt } of running) if (slotAt < longSince) quick--;
    if (quick === 0) return 0;
    const work = (quick * AHEAD_MS) / this.#meanMs;
    return Math.floor(Math.min(work, BYTES_MAX / this.#meanBytes, TASKS_MAX, this.#finished));
  }
}
