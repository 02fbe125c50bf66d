// Keeps tasks apart that have used half their reclaims. One may crash its workers, and must not take the others along.
// A crash counts against every lease that a worker holds, so further suspects go back to the server unstarted.
import { pause } from "../core/time.js";
import type { Lease } from "./lease.js";

/** The longest time for which a suspect runs without another. */
const APART_MS = 60_000;

/** The time without a poll after a suspect has arrived. It may crash before the next one could be given back. */
const HEAD_START_MS = 1000;

export function isSuspect({ task }: Lease): boolean {
  return task.lease_reclaim_count > 0 && 2 * task.lease_reclaim_count >= (task.terms?.max_reclaim_count ?? 10);
}

export class Suspects {
  #current?: { lease: Lease; end: AbortController };

  /** Returns false for a task that must not start now. */
  admit(lease: Lease): boolean {
    if (!isSuspect(lease)) return true;
    if (this.#current && this.#current.lease.ageMs < APART_MS) return false;
    this.#current = { lease, end: new AbortController() };
    return true;
  }

  leave(lease: Lease): void {
    if (this.#current?.lease !== lease) return;
    this.#current.end.abort();
    this.#current = undefined;
  }

  /** Resolves once the worker may poll again. `isCrowded` says that it has given another suspect back. */
  async vacancy(stopping: AbortSignal, isCrowded: boolean): Promise<void> {
    if (!this.#current) return;
    await pause(
      Math.max(0, (isCrowded ? APART_MS : HEAD_START_MS) - this.#current.lease.ageMs),
      AbortSignal.any([this.#current.end.signal, stopping]),
    );
  }
}
