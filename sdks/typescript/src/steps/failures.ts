// Tracks the final errors of a run's steps, so that no new body starts while a failure may still end the handler.
//
// An error is *held back* until no body runs, then stored in the journal, and then *raised*: thrown into the handler.
// If it ends the handler, a journal entry discards it, so that a retry runs the step again.
import type { NewEntry } from "./entries.js";

/** The failed steps of a run. */
export class Failures {
  /** Final errors are queued only once no body runs, so the journal has them where the handler receives them. */
  readonly #heldBack = new Map<string, NewEntry>();
  /** The steps whose final error is not stored yet. */
  readonly #unstored = new Set<string>();
  readonly #unraised = new Set<string>();
  /** True from the moment a failure is thrown until the handler has had time to react. */
  #isRaising = false;
  #seen: string[] = [];
  #toForget?: string[];

  /** True while a failure is being stored or thrown. No body starts then, since the failure may end the handler. */
  get blocksBodies(): boolean {
    return this.#unstored.size > 0 || this.#isRaising;
  }

  /** The steps whose body has failed permanently in this run, and whose error has not reached the handler. */
  get unraised(): ReadonlySet<string> {
    return this.#unraised;
  }

  /** The failed steps that the handler has seen since it last called a step. */
  get seen(): readonly string[] {
    return this.#seen;
  }

  /** True if the handler has failed, and its failures have not been taken by `takeToForget` yet. */
  get mustForget(): boolean {
    return this.#toForget !== undefined;
  }

  /** Keeps the final error of a body until the other bodies have ended. */
  holdBack(name: string, error: NewEntry): void {
    this.#heldBack.set(name, error);
    this.#unstored.add(name);
    this.#unraised.add(name);
  }

  /** Returns the errors that were held back. Call it when no body runs. */
  release(): NewEntry[] {
    const errors = [...this.#heldBack.values()];
    this.#heldBack.clear();
    return errors;
  }

  /** Notes that the journal has new entries for these steps. Returns true if a final error was among them. */
  noteStored(names: string[]): boolean {
    return names.filter((name) => this.#unstored.delete(name)).length > 0;
  }

  /** Notes that the call of `step` throws into the handler, with the failures of `names`. */
  noteSeen(step: string, names: readonly string[]): void {
    for (const name of names) this.#seen.push(name);
    this.#unraised.delete(step);
    this.#isRaising = true;
  }

  /**
   * Call it after a turn of the event loop, in which the handler can react to a failure. Returns true if a failure was
   * thrown since the last call.
   */
  endRaising(): boolean {
    const wasRaising = this.#isRaising;
    this.#isRaising = false;
    return wasRaising;
  }

  /** Notes that the handler calls another step, which shows that it has caught the failures so far. */
  noteHandled(): void {
    this.#seen = [];
  }

  /** Notes that the handler has failed. The failures that it has just seen will be forgotten, along with `others`. */
  noteHandlerFailed(others: readonly string[]): void {
    this.#toForget = this.#seen.concat(others);
  }

  takeToForget(): string[] {
    const names = this.#toForget ?? [];
    this.#toForget = undefined;
    return names;
  }
}
