// Isolates *suspects*: tasks that were reclaimed so often that they may be crashing their workers.
//
// A crash costs every task in the worker one of its `max_reclaim_count` reclaims. So a suspect starts only once no poll
// is open and all other suspects are back at the server. `docs/design/workers.md#poison-tasks` explains the times.
import { type Deferred, deferred, within } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Lease } from "./lease.js";

type Task = Lease["task"];

/** The reclaims in a row that make a task a suspect. One is enough if its `max_reclaim_count` is at most this. */
const SUSPECT_FROM = 2;

/** The least time for which a suspect with at most one reclaim left runs without another. */
const LAST_APART_MIN_MS = 60_000;

/** The longest time without a poll after the start of such a suspect. */
const LAST_PAUSE_MAX_MS = 15_000;

/** The pause after an empty poll beside a suspect. */
const IDLE_PAUSE_MS = 100;

const reclaimLimit = (task: Task) => task.terms.max_reclaim_count;
const isNearLimit = (task: Task) => reclaimLimit(task) - task.lease_reclaim_count <= 1;

/** Returns the reclaims since a task became a suspect, or a negative number if it is none. */
const crashesAsSuspect = (task: Task) =>
  task.lease_reclaim_count - (reclaimLimit(task) > SUSPECT_FROM ? SUSPECT_FROM : 1);

export const isSuspect = (task: Task): boolean => crashesAsSuspect(task) >= 0;

/** Returns the time between its start and that of another suspect: 1 s, 8 s, 64 s and so on with each crash. */
function apartMs(task: Task): number {
  return Math.max(1000 * 8 ** Math.min(crashesAsSuspect(task), 5), isNearLimit(task) ? LAST_APART_MIN_MS : 0);
}

/** The pause varies, so that the next poll does not meet the crash each time. */
const randomPauseMs = () => 500 + 500 * Math.random();

export class Suspects {
  /** The suspect that was admitted last, until it leaves. */
  #current?: Lease;
  /** The start of the current suspect. It is infinite while that one still waits to start. */
  #startedAt = Infinity;
  #pausedUntil = Infinity;
  /** The open polls, and the suspects on their way back. */
  #pending = 0;
  #settled?: Deferred<void>;
  /** Ends the rests of the pollers when the current suspect leaves. */
  readonly #rests = new Set<Deferred<void>>();

  /** True while polls must not wait. A blocked worker could not give back a suspect that arrives later. */
  get isIsolating(): boolean {
    return !!this.#current && performance.now() < this.#startedAt + apartMs(this.#current.task);
  }

  /** True around the start of a suspect, when no poll may be sent. */
  get isPaused(): boolean {
    return !!this.#current && performance.now() < this.#pausedUntil;
  }

  /** Returns false for a task that must go back. */
  admit(lease: Lease): boolean {
    if (!isSuspect(lease.task)) return true;
    if (this.isIsolating || (this.#current && performance.now() < this.#startedAt + apartMs(lease.task))) return false;

    this.#current = lease;
    this.#startedAt = this.#pausedUntil = Infinity;
    return true;
  }

  leave(lease: Lease): void {
    if (this.#current !== lease) return;
    this.#current = undefined;
    for (const rest of this.#rests) rest.resolve();
  }

  /** Delays a poll that would bring the same suspects again, or nothing. Returns nothing if it may be sent now. */
  restAfterPoll(tasks: Task[]): Promise<unknown> | undefined {
    if (this.#current && tasks.some(isSuspect)) return this.#rest(randomPauseMs());
    return this.isIsolating && tasks.length === 0 ? this.#rest(IDLE_PAUSE_MS) : undefined;
  }

  /** Returns the extra credits that the next poll needs to reach the tasks behind the suspects of this one. */
  extraCredits(tasks: Task[]): number {
    const current = this.#current?.task;
    return current ? tasks.filter((task) => task !== current && isSuspect(task)).length : 0;
  }

  async #rest(ms: number): Promise<void> {
    const rest = deferred<void>();
    this.#rests.add(rest);
    await within(ms, rest.promise);
    this.#rests.delete(rest);
  }

  /** Keeps a suspect from starting until this poll or return has ended. */
  async track<T>(call: Promise<T>): Promise<T> {
    this.#pending++;
    try {
      return await call;
    } finally {
      if (--this.#pending === 0) {
        this.#settled?.resolve();
        this.#settled = undefined;
      }
    }
  }

  /** Resolves once the admitted suspect may start. */
  async settled({ task, limitMs }: Lease): Promise<void> {
    if (this.#pending > 0) await (this.#settled ??= deferred()).promise;

    const pauseMs = isNearLimit(task) ? Math.min(LAST_PAUSE_MAX_MS, limitMs / 4) : randomPauseMs();
    this.#startedAt = performance.now();
    this.#pausedUntil = this.#startedAt + pauseMs;
  }
}
