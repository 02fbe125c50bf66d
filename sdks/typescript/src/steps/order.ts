// Delivers outcomes in the journal's order, one at a time, so that a race has the same winner on every run.
//
// Of the outcomes that the handler awaits, the earliest goes first. The handler then runs until no promise can go on.
// A later run knows more entries, but they all follow those that this run knew, so it makes the same choices.
//
// A failure waits for running bodies. An outcome is *inherited* if an earlier attempt stored it, and that attempt's
// worker may have died in the middle of a body with an undo or a transaction. So such bodies start first, and their
// undos get stored. Their results will follow the outcome in the journal, so the outcome still wins a race.
import { clearTimeout, nextTick, setTimeout } from "../core/timers.js";
import { comparePlaces, isInternal, type Place } from "./journal.js";
import type { RunState } from "./state.js";

/** The longest time for which a run waits for something that it cannot bring about, before it goes on or parks. */
export const PATIENCE_MS = 5000;

/** An awaited outcome. It keeps its place while its choice is written or its value is decoded. */
export interface Delivery {
  readonly place: Place;
  readonly isReady: boolean;
  /** The names that a replay runs again, if the outcome is a failure. */
  readonly forgets?: string[];
  deliver(): void;
}

const RESOLVED = Promise.resolve();

/** The outcomes that wait for their turn to reach the handler. */
export class Order {
  /** The earliest is last. */
  readonly #pending: Delivery[] = [];
  /** True while the handler reacts to an outcome. What it does then has the same order in every run. */
  isReacting = false;
  /** The number of outcomes that the handler has received. */
  delivered = 0;
  /** The highest `seq` that was delivered. */
  #reached = 0;
  #isScheduled = false;
  #timer?: NodeJS.Timeout;
  /** False once an outcome has waited for `PATIENCE_MS`. No later one waits then. */
  #isPatient = true;
  /** The position of `passedOver` among the stored steps. */
  readonly #names: Iterator<string, undefined>;
  #name?: string;
  /** The last `seq` that an earlier attempt may have left. */
  readonly #inherited: number;
  /** Set while a shielded body waits to start, and "admitted" while it may pass an inherited outcome. */
  #shielded?: "waiting" | "admitted";
  /** Ends the time in which inherited failures wait for a busy branch to reach a shielded body. */
  #catchUp?: NodeJS.Timeout | "over";

  constructor(private readonly state: RunState) {
    this.#inherited = state.lease.task.attempt_index > 0 ? state.journal.length : -1;
    this.#names = state.journal.steps.keys();
    this.#name = this.#names.next().value;
  }

  /** True until the handler has got each outcome that it awaits, and has come to rest. */
  get isDelivering(): boolean {
    return this.#isScheduled || this.#pending.length > 0;
  }

  /** The failed steps whose errors still wait for their turn. */
  get pendingFailures(): string[] {
    return this.#pending.flatMap(({ forgets }) => forgets ?? []);
  }

  add(delivery: Delivery): void {
    let low = 0;
    let high = this.#pending.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (comparePlaces(this.#pending[middle]!.place, delivery.place) > 0) low = middle + 1;
      else high = middle;
    }
    this.#pending.splice(low, 0, delivery);
    this.resume();
  }

  /** Checks again whether an outcome can be delivered. Call it whenever a reason to wait may have ended. */
  resume(): void {
    if (this.#pending.length > 0) this.#schedule();
  }

  /** Returns true if a shielded body may start ahead of the pending outcomes. Otherwise notes that one waits. */
  admitShielded(): boolean {
    return (this.#shielded ??= "waiting") === "admitted";
  }

  /** Returns the first stored result before `seq` whose step this run has not called. */
  passedOver(seq = this.#reached): string | undefined {
    const { journal, names } = this.state;
    for (; this.#name !== undefined; this.#name = this.#names.next().value) {
      const isNoStep = isInternal(this.#name);
      const step = isNoStep || names.has(this.#name) ? undefined : journal.steps.get(this.#name);
      if (step?.kind === "result") return step.seq < seq ? this.#name : undefined;
    }
    return undefined;
  }

  /** A tick that is queued from a microtask runs once all microtasks have run. It costs no turn of the event loop. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void RESOLVED.then(() => nextTick(this.#deliverNext));
  }

  readonly #deliverNext = (): void => {
    const { state } = this;
    const next = this.#pending.at(-1);
    this.#isScheduled = false;
    this.isReacting = false;
    if (state.stop || state.isFrozen) return;
    if (!next) return state.startBodies();
    if (!next.isReady) return;

    if (next.place.seq <= this.#inherited) {
      this.#startShielded();
      if (next.forgets && this.#isCatchingUp()) return;
    }
    if (this.#mustWait(next)) return;

    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#reached = Math.max(this.#reached, next.place.seq);
    this.#pending.pop();
    this.isReacting = true;
    this.delivered++;
    next.deliver();
    this.#schedule();
  };

  /** Lets the waiting shielded bodies start, although an inherited outcome is pending. */
  #startShielded(): void {
    if (!this.#shielded) return;
    this.#shielded = "admitted";
    this.state.startBodies();
    this.#shielded = undefined;
  }

  /** Returns true while an inherited failure waits for a busy branch, which may be on its way to a shielded body. */
  #isCatchingUp(): boolean {
    if (this.state.holds.count === 0) return false;
    this.#catchUp ??= setTimeout(() => {
      this.#catchUp = "over";
      this.resume();
    }, PATIENCE_MS).unref();
    return this.#catchUp !== "over";
  }

  /** Returns true if an outcome must wait for a running body or a busy branch. */
  #mustWait({ forgets, place }: Delivery): boolean {
    const { state } = this;
    // The code that catches a failure should not run beside a sibling's body.
    const isEarly = forgets !== undefined && !state.bodies.isEmpty;
    if (isEarly && this.#pending.length === 1 && !state.waiters.hasStarts) return true;
    // A busy branch may be on its way to a step that ended earlier.
    if (!isEarly && !(state.holds.count > 0 && this.passedOver(place.seq))) return false;
    // That body or branch may itself wait for a later outcome, so the wait is limited to avoid a deadlock.
    this.#timer ??= setTimeout(() => {
      this.#isPatient = false;
      this.resume();
    }, PATIENCE_MS).unref();
    return this.#isPatient;
  }
}
