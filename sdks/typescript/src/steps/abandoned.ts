// Tracks the steps that the handler has stopped waiting for, so that their effect or their message is not lost.
//
// JavaScript cannot cancel a promise, so there are only two signs of that. The handler continues although an outcome
// that it has awaited is still *undelivered*. Or a step is a *loser*: it was passed to `Promise.race` or `Promise.any`,
// and another step has won. A loser that the handler awaits again is no longer abandoned.

/** The steps in one call of `Promise.race` or `Promise.any`. */
interface Race {
  names: Set<string>;
  /** True for `Promise.any`, in which a failure does not win. */
  needsSuccess: boolean;
  /** Set if a step occurs twice. These are then several calls in a row, whose members cannot be told apart. */
  isMerged?: true;
}

/** Returns `race` or `any` if that method of `Promise` is reading a step's `then`. Only the stack shows that. */
function reader(): string | undefined {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 6;
  const { stack = "" } = new Error();
  Error.stackTraceLimit = limit;
  return /at (?:\w+\.)?(race|any) \((?:<anonymous>|native)/.exec(stack)?.[1];
}

/** The abandoned steps of a run. */
export class Abandoned {
  /** The calls whose outcome has not reached the handler. */
  readonly #open = new Set<string>();
  /** The open calls that have an undo or take a message. */
  readonly #atRisk = new Set<string>();
  /** The open calls that the handler has awaited. */
  readonly #undelivered = new Set<string>();
  readonly #losers = new Set<string>();
  /** The races of each open step. */
  readonly #races = new Map<string, Race[]>();
  /** The race whose members are being read. */
  #current?: Race;

  /** Lists the abandoned steps. */
  get names(): string[] {
    return [...this.#undelivered, ...this.#losers];
  }

  /** Lists the steps that the handler has called, and has never awaited. */
  get ignored(): string[] {
    return [...this.#open].filter((name) => !this.#undelivered.has(name));
  }

  hasLost(name: string): boolean {
    return this.#losers.has(name);
  }

  has(name: string): boolean {
    return this.#undelivered.has(name) || this.#losers.has(name);
  }

  noteCall(name: string): void {
    this.#open.add(name);
    this.#current = undefined;
  }

  /** Notes that a step has an undo or takes a message. */
  noteRisk(name: string): void {
    this.#atRisk.add(name);
  }

  /** Notes each `await` of a step. It must be called while `then` is read, and not when `then` is called. */
  noteAwait(name: string): void {
    this.#losers.delete(name);
    if (this.#open.has(name)) this.#undelivered.add(name);

    // Reading the stack is slow, so sequential code skips it.
    const method = this.#atRisk.size > 0 && this.#open.size > 1 && reader();
    const earlier = this.#races.get(name) ?? [];
    if (!method) {
      for (const { names } of earlier) names.delete(name);
      this.#current = undefined;
      return;
    }

    const race = (this.#current ??= { names: new Set(), needsSuccess: method === "any" });
    if (race.names.has(name)) race.isMerged = true;
    race.names.add(name);
    earlier.push(race);
    this.#races.set(name, earlier);
  }

  noteDelivered(name: string, isSuccess: boolean): void {
    for (const { names, needsSuccess, isMerged } of this.#races.get(name) ?? []) {
      if (!names.delete(name) || isMerged || (needsSuccess && !isSuccess)) continue;
      for (const other of names) this.#losers.add(other);
      names.clear();
    }

    for (const steps of [this.#open, this.#atRisk, this.#undelivered, this.#races]) steps.delete(name);
    this.#current = undefined;
  }
}
