// Connects one call of a step to the state of its run. Every kind of step needs the same things: to reserve its name,
// to wait for the journal, and to return in the journal's order, so that a race has the same winner in every run.
//
// An outcome's *place* is the position of the journal entry that decides it. A *misuse* is a mistake in the handler's
// code, which parks the execution.
import { type Encoded, fitted, parse, type Schema, sizeOf } from "../core/codec.js";
import { messageOf, StepFailed } from "../core/errors.js";
import { type Logger, prefixed } from "../core/log.js";
import { type Deferred, deferred } from "../core/time.js";
import { currentBody } from "./body.js";
import type { Failure, Place, Step } from "./journal.js";
import type { Delivery } from "./order.js";
import type { RunState, Stop } from "./state.js";
import type { Need, Waiter } from "./waiters.js";

export const RENAME = "give the changed step a new name";

/** A mistake in the handler's code, with its remedy. The handler never sees it. */
export class Misuse extends Error {}

/** The answer of a check: the value, or the reason why there is none yet. It throws a `StepFailed` or a `Misuse`. */
export type Checked<T> = { value: T } | Need;

/** The place of an outcome that no entry decides. */
const FIRST: Place = { seq: 0 };

export const isName = (name: string): boolean => /^[^\0]+$/.test(name) && name.isWellFormed() && sizeOf(name) <= 256;

export function failed(name: string, { reason, category }: Failure): StepFailed {
  return new StepFailed(name, reason, category);
}

/**
 * Returns the error for a call that finds a journal entry of another kind under its name. A stored failure is simply
 * thrown.
 */
export function unfit(name: string, step: Step): Error {
  if (step.kind === "failed") return failed(name, step.failure);
  const kinds = {
    result: "the result of another kind of step",
    backoff: "a failed try",
    sleep: "a sleep",
    child: "a child",
    close: "a steps.close call",
  };
  return new Misuse(`the journal already has ${kinds[step.kind]} under the name ${JSON.stringify(name)}; ${RENAME}`);
}

/** A promise that notices when it is awaited. Only a wait that is awaited parks the run. */
export class Watched<T> implements Promise<T> {
  readonly [Symbol.toStringTag] = "Promise";
  readonly #onAwait: () => Promise<T>;
  readonly #onRead?: () => void;
  #inner?: Promise<T>;

  /** `onAwait` is called for the first `await`. `onRead` is called for each, while the awaiting code is on the stack. */
  constructor(onAwait: () => Promise<T>, onRead?: () => void) {
    this.#onAwait = onAwait;
    this.#onRead = onRead;
  }

  get then(): Promise<T>["then"] {
    this.#onRead?.();
    return (resolved, rejected) => (this.#inner ??= this.#onAwait()).then(resolved, rejected);
  }

  catch<B = never>(rejected?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    return this.then(undefined, rejected);
  }

  finally(last?: (() => void) | null): Promise<T> {
    return this.then().finally(last);
  }
}

/**
 * The call site of a step: one call in one run, with its full name and its source line.
 *
 * Every kind of step uses it to wait for the journal (`until`) and to return in order (`watch`).
 */
export class Site implements Delivery {
  /** If the step has failed, the names of the steps that a replay runs again. */
  forgets?: string[];
  #place?: Place;
  #outcome?: { value: unknown } | { error: unknown };
  /** Set once the handler awaits the call. */
  #awaited?: Deferred<unknown>;
  #waiter?: Waiter;

  constructor(
    readonly state: RunState,
    readonly name: string,
    /** Its last frame is the call. */
    readonly caller: Error,
  ) {}

  get place(): Place {
    return this.#place ?? FIRST;
  }

  get isReady(): boolean {
    return this.#outcome !== undefined;
  }

  /** Names the step and the line of its call. */
  get label(): string {
    return `step ${JSON.stringify(fitted(this.name, 256))} ${this.caller.stack?.split("\n").at(-1)?.trim()}`;
  }

  get log(): Logger {
    return prefixed(this.state.lease.log, `step ${this.name}`);
  }

  /** True if the step's outcome is stored. Its arguments then have no effect, and are not checked. */
  get hasEnded(): boolean {
    const kind = this.state.journal.steps.get(this.name)?.kind;
    return kind === "result" || kind === "failed";
  }

  /** Reserves a name for this call. */
  claim(name = this.name): this {
    this.state.fallbacks.noteCall(name);
    this.state.actor.noteStepCalled();
    this.state.defaults.queue();

    const isNew = this.state.names.reserve(name);
    if (!isName(name)) {
      this.misuse(
        `the name has ${sizeOf(name)} bytes; a step name must be 1 to 256 bytes of valid UTF-8 without NUL characters`,
      );
    } else if (!isNew) {
      this.misuse(`the name ${JSON.stringify(name)} is used twice in one run; add an id, as in ["page", id]`);
    }
    return this;
  }

  misuse(reason: string): void {
    this.state.end({ type: "misuse", reason: `${this.label}: ${reason}` });
  }

  /** Fails a method that begins to wait for a signal or a message, unless it has set `holdsKey`. */
  checkHoldsKey(): void {
    const { activation } = this.state.actor;
    if (!activation || activation.holdsKey || this.hasEnded) return;
    const remedy = "save the request in the state and handle the reply in another method, or set holdsKey";
    activation.forbid(
      this,
      `waiting for an approval, signal or topic would block the actor's other messages; ${remedy}`,
    );
  }

  /** Sets the place of the outcome. It must be called as soon as the deciding entry is known. The first place stays. */
  reach(place: Place | undefined): void {
    if (this.#place || !place) return;
    this.#place = place;
    if (this.#awaited) this.state.order.add(this);
  }

  /** Returns the promise that the handler gets for this call's work. It settles in the journal's order. */
  watch<T>(work: Promise<T>): Promise<T> {
    work.then(
      (value) => this.#settle({ value }),
      (error: unknown) => {
        if (error instanceof StepFailed) this.forgets = error.forgets;
        if (!this.#awaited) this.state.rejections.hold(this, error);
        this.#settle({ error });
      },
    );

    const { abandoned } = this.state;
    const onAwait = () => {
      this.checkCaller();
      this.state.fallbacks.noteAwait(this.name);
      this.#awaited = deferred<unknown>();
      this.state.rejections.release(this);
      if (this.#waiter) this.state.block(this.#waiter, { isAwaited: true });
      if (this.#place) this.state.order.add(this);
      return this.#awaited.promise as Promise<T>;
    };
    abandoned.noteCall(this.name);
    return new Watched(onAwait, () => abandoned.noteAwait(this.name));
  }

  #settle(outcome: { value: unknown } | { error: unknown }): void {
    this.#outcome = outcome;
    this.reach(FIRST);
    this.state.order.resume();
  }

  deliver(): void {
    const { state } = this;
    const outcome = this.#outcome!;
    state.actor.noteStepReturned();
    state.abandoned.noteDelivered(this.name, "value" in outcome);
    if ("value" in outcome) return this.#awaited!.resolve(outcome.value);
    state.failures.noteSeen(this.name, this.forgets ?? []);
    state.touch();
    this.#awaited!.reject(outcome.error);
  }

  /** Repeats a check whenever its need may be met. It never settles once the run is stopping. */
  until<T>(check: () => Checked<T>): Promise<T> {
    const { state } = this;
    return new Promise((resolve, reject) => {
      const retry = (): void => {
        this.#waiter = undefined;
        if (state.stop) return;
        let checked: Checked<T> = { need: "turn" };
        try {
          if (!state.isFrozen) checked = this.#givenUp() ?? check();
        } catch (error) {
          if (!(error instanceof StepFailed)) return this.misuse(messageOf(error));
          state.actor.readRejections(error);
          this.reach(state.journal.placeOf(error.step));
          return reject(error);
        }
        if ("value" in checked) resolve(checked.value);
        else state.block((this.#waiter = { need: checked, retry }), { isAwaited: this.#awaited !== undefined });
      };
      retry();
    });
  }

  /** Answers for a step that an earlier run has given up on, so that this run takes the same path. */
  #givenUp(): Need | undefined {
    const givenUp = this.state.journal.givenUp.get(this.name);
    if (!givenUp?.error) return givenUp && { need: "any", sources: [] };
    this.reach({ seq: givenUp.error.seq });
    throw unfit(this.name, givenUp.error);
  }

  /** Ends the run, and never settles. */
  end(stop?: Stop): Promise<never> {
    if (stop) this.state.end(stop);
    return new Promise(() => {});
  }

  /** Reads a stored value. One that does not fit is misuse. */
  async decode<T>(value: Encoded, schema: Schema<T> | undefined, remedy: string, index = 0): Promise<T> {
    try {
      const subject = "the stored value";
      if (!schema) return parse(value, subject) as T;
      return await this.state.hold(this.state.defaults.read(value, schema, subject, this.name, index));
    } catch (error) {
      this.misuse(`${messageOf(error)}; ${remedy}`);
      return this.end();
    }
  }

  /** Notes a call after a park, and stops the run if the call stands in a body. That body then never ends. */
  checkCaller(): this {
    const { state } = this;
    const body = currentBody();
    if (state.isFrozen || state.stop?.type === "parked") state.noteLate(this.label);
    if (!body || !state.bodies.has(body)) return this;
    this.misuse("a step cannot be called in the body of another step; move the call out of that body");
    body.abandon?.();
    this.state.endBody(body);
    return this;
  }
}
