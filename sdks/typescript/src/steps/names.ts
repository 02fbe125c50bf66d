// Tracks which step names a run has used. The name is a step's key in the journal, so a second step with the same name
// would get the first one's result.

/** The step names that one run has used. Each may be used once. */
export class Names implements Iterable<string> {
  readonly #used = new Set<string>();
  /** The waits that the handler has called, but not awaited. Any other step starts with its call. */
  readonly #unstarted = new Set<string>();

  get isEmpty(): boolean {
    return this.#used.size === 0;
  }

  [Symbol.iterator](): Iterator<string> {
    return this.#used.values();
  }

  has(name: string): boolean {
    return this.#used.has(name);
  }

  /** Returns false if the run has already used this name. */
  reserve(name: string): boolean {
    const isNew = !this.#used.has(name);
    this.#used.add(name);
    return isNew;
  }

  /** Notes the call of a step that starts only when it is awaited. */
  noteCreated(name: string): void {
    this.#unstarted.add(name);
  }

  /** Notes that the handler awaits a step. Returns true if that starts it. */
  start(name: string): boolean {
    return this.#unstarted.delete(name);
  }

  hasStarted(name: string): boolean {
    return this.#used.has(name) && !this.#unstarted.has(name);
  }
}
