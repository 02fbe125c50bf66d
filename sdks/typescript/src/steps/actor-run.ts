// Holds what a run must know if it is the method of a durable actor, or sends messages to actors.
import type { Activation } from "../actors/activation.js";
import { noteRejection, type StepFailed } from "../core/errors.js";
import { DEFAULTS } from "./journal.js";
import type { RunState } from "./state.js";

/** The part of a run's state that concerns actors. */
export class ActorRun {
  /** The worker sets it before it calls an actor's method. */
  activation?: Activation;
  /** The names of the children that are messages in a mailbox. */
  readonly #messages = new Set<string>();

  constructor(private readonly state: RunState) {}

  /** Notes that the method calls a step. */
  noteStepCalled(): void {
    const { activation, state } = this;
    if (!activation) return;

    // A step's effect may depend on a default that another run would generate differently, so that is stored first.
    const fields = activation.draft.unstable;
    if (!state.stop && Object.keys(fields).length > 0) state.storeBeforeBodies(DEFAULTS, fields);
    // The method may have changed its state since a running body began. That body is not to blame.
    if (!state.bodies.isEmpty) activation.mark();
  }

  /** Notes that a step returns to a method, which may then change its state beside a running body. */
  noteStepReturned(): void {
    this.activation?.unmark();
  }

  /** Notes that the child of this step is a message in a mailbox. */
  noteMessage(name: string): void {
    this.#messages.add(name);
  }

  /**
   * Removes the prefix `rejected:` from stored categories. In a mailbox it marks the application's own `Permanent`,
   * which lets the next message run. Outside mailboxes it is ordinary text, and stays.
   */
  readRejections(failure: StepFailed): void {
    for (const one of [failure, ...failure.others]) {
      if (this.state.lease.task.actor || this.#messages.has(one.step)) noteRejection(one);
    }
  }
}
