// Keeps tasks apart that have used half their reclaims. One may crash its workers, and must not take the others along.
// A crash counts against every lease that a worker holds. So a suspect starts only once no poll is open and all other
// suspects are back at the server, and the worker does not poll while it runs.
import { type Deferred, deferred } from "../core/time.js";
import type { Lease } from "./lease.js";

/** The longest time for which a suspect runs without another. */
const APART_MS = 60_000;

export function isSuspect({ task }: Lease): boolean {
  return task.lease_reclaim_count > 0 && 2 * task.lease_reclaim_count >= (task.terms?.max_reclaim_count ?? 10);
}

export class Suspects {
  #current?: Lease;
  /** The open polls, and the suspects on their way back. */
  #pending = 0;
  #settled?: Deferred<void>;
  /** True if the next poll for actors would only bring a suspect again. */
  #hasReturnedMessage = false;
  /** The asks for which handlers of this worker wait. */
  openAsks = 0;

  get #isIsolating(): boolean {
    return !!this.#current && (!!this.#settled || this.#current.start.waitedMs < APART_MS);
  }

  /** Actors are served while a handler waits for an ask, which only this worker may be able to answer. */
  allowsPoll(isForActors: boolean): boolean {
    if (!this.#isIsolating) return true;
    return isForActors && this.openAsks > 0 && !this.#settled && !this.#hasReturnedMessage;
  }

  /** Returns false for a task that must go back. */
  admit(lease: Lease): boolean {
    if (!isSuspect(lease)) return true;
    if (this.#isIsolating) {
      const { actor } = lease.task;
      this.#hasReturnedMessage ||= !!actor && !actor.ordered;
      return false;
    }

    this.#current = lease;
    this.#hasReturnedMessage = false;
    return true;
  }

  leave(lease: Lease): void {
    if (this.#current === lease) this.#current = undefined;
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
  async settled(): Promise<void> {
    if (this.#pending > 0) await (this.#settled ??= deferred()).promise;
  }
}
