// Tracks the branches of a handler while they are blocked in a step. What each of them needs tells the run which ones
// to wake after a write, and whether it can park.

/** What can end a wait: a sleep, the backoff of an error, a child, or a message of the topic `name`. */
export type Source = { kind: "sleep" | "error" | "spawn" | "message"; name: string };

/** The reason why a branch cannot go on. */
export type Need =
  /** Its own entry must become durable. */
  | { need: "write"; name: string }
  | { need: "any"; sources: Source[] }
  /** All these children must end. `name` is the first open one. */
  | { need: "all"; sources: Source[]; name: string }
  /** It wants to suspend the execution, and must be the only wait. */
  | { need: "suspension"; step: string }
  /** It waits for the run itself, and checks again at every change, or when `name` is woken. */
  | { need: "turn" }
  | { need: "turn"; name: string };

/** The need of a body that may not start yet. No step can have this name. */
export const START = { need: "turn", name: "\0" } as const;

export interface Waiter {
  need: Need;
  retry(): void;
}

/** The name that a waiter watches if any change of the journal may concern it. */
export const ANY_CHANGE = "";

/** The blocked branches of a run. */
export class Waiters {
  /** The waiters by the name whose change wakes them. */
  readonly #blocked = new Map<string, Set<Waiter>>();
  /** Of the waiters that the handler awaits: those that need a write, and those that need something from outside. */
  readonly #writers = new Set<Waiter>();
  readonly #waits = new Set<Waiter>();
  #maySuspend = false;

  get needs(): Need[] {
    return [...this.#blocked.values()].flatMap((waiters) => Array.from(waiters, ({ need }) => need));
  }

  /** True if a branch awaits something from outside the run. */
  get hasWaits(): boolean {
    return this.#waits.size > 0;
  }

  /** True if a branch awaits one of the run's own entries. */
  get hasWriters(): boolean {
    return this.#writers.size > 0;
  }

  /** True if a body waits for the permission to start. */
  get hasStarts(): boolean {
    return this.#blocked.has(START.name);
  }

  /** A step that the handler has called but not awaited is woken like any other, but does not make the run park. */
  block(waiter: Waiter, { isAwaited }: { isAwaited: boolean }): void {
    const { need } = waiter;
    const name = watchedBy(need);
    this.#blocked.set(name, (this.#blocked.get(name) ?? new Set<Waiter>()).add(waiter));
    if (isAwaited && need.need !== "turn") (need.need === "write" ? this.#writers : this.#waits).add(waiter);
  }

  /** Makes the waiters that watch this name check again. */
  wake(name: string): void {
    const waiters = this.#blocked.get(name) ?? [];
    this.#blocked.delete(name);
    for (const waiter of waiters) {
      this.#writers.delete(waiter);
      this.#waits.delete(waiter);
      waiter.retry();
    }
  }

  /** Lets the step that needs a suspension begin it. */
  allowSuspension(): void {
    this.#maySuspend = true;
    this.wake(ANY_CHANGE);
  }

  /** Keeps that step waiting. */
  deferSuspension(): void {
    this.#maySuspend = false;
    this.wake(ANY_CHANGE);
  }

  /** Returns true once for each `allowSuspension`. */
  takeSuspension(): boolean {
    const isAllowed = this.#maySuspend;
    this.#maySuspend = false;
    return isAllowed;
  }
}

/** Returns the name whose change wakes a waiter with this need. */
function watchedBy(need: Need): string {
  if ("name" in need) return need.name;
  const lone = need.need === "any" && need.sources.length === 1 ? need.sources[0] : undefined;
  return lone && lone.kind !== "message" ? lone.name : ANY_CHANGE;
}
