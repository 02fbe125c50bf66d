// Tracks the messages that `receive`, `first` and `close` have chosen, until the journal shows them as taken. Without
// it, two parallel steps could take the same message. A `seq` is the message's position in the journal.

/** The messages that a run has chosen, and the topics on which it waits. */
export class PendingChoices {
  /** The `seq` of each chosen message. The journal may still show it as untaken, but no other step may take it. */
  readonly #messages = new Set<number>();
  /** For each topic, the first step that still waits for a message. */
  readonly #receivers = new Map<string, string>();

  has(seq: number): boolean {
    return this.#messages.has(seq);
  }

  add(seq: number): void {
    this.#messages.add(seq);
  }

  remove(seq: number): void {
    this.#messages.delete(seq);
  }

  /** Notes that a step waits on a topic. Returns the step that gets the next message, which may be an older one. */
  beginReceive(topic: string, step: string): string {
    const first = this.#receivers.get(topic) ?? step;
    this.#receivers.set(topic, first);
    return first;
  }

  endReceive(topic: string, step: string): void {
    if (this.#receivers.get(topic) === step) this.#receivers.delete(topic);
  }
}
