// Tracks the messages that `receive`, `first` and `close` have chosen, until the journal shows them as taken. Without
// it, two parallel steps could take the same message. A `seq` is the message's position in the journal.

/** The messages that a run has chosen, and the topics on which it waits. */
export class PendingChoices {
  /** The `seq` of each chosen message. The journal may still show it as untaken, but no other step may take it. */
  readonly #messages = new Set<number>();
  /** For each topic, the last step that has begun to receive, and the outcomes that the handler had got by then. */
  readonly #receivers = new Map<string, { step: string; delivered: number }>();
  /** The topics on which several steps have begun to receive at once, as in `Promise.all`. */
  readonly #shared = new Set<string>();

  has(seq: number): boolean {
    return this.#messages.has(seq);
  }

  add(seq: number): void {
    this.#messages.add(seq);
  }

  remove(seq: number): void {
    this.#messages.delete(seq);
  }

  /** Notes that a step receives from a topic. Returns the step before it, unless branches share the topic. */
  beginReceive(topic: string, step: string, delivered: number): string | undefined {
    const last = this.#receivers.get(topic);
    this.#receivers.set(topic, { step, delivered });
    if (last?.delivered === delivered) this.#shared.add(topic);
    return this.#shared.has(topic) ? undefined : last?.step;
  }
}
