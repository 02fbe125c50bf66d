// Connects one call of a step to the state of its run.
import type { AsyncLocalStorage } from "node:async_hooks";
import { decode, type Encoded, fitted, type Schema, sizeOf } from "../core/codec.js";
import { messageOf, StepFailed } from "../core/errors.js";
import { type Logger, prefixed } from "../core/log.js";
import { builtin } from "../core/node.js";
import type { Failure, Step } from "./journal.js";
import type { Body, Need, State, Stop, Waiter } from "./state.js";

export const RENAME = "give the changed step a new name";

/** A mistake in the handler's code, with its remedy. The handler never sees it. */
export class Misuse extends Error {}

/** The answer of a check: the value, or the reason why there is none yet. It throws a `StepFailed` or a `Misuse`. */
export type Checked<T> = { value: T } | Need;

let storage: AsyncLocalStorage<Body> | undefined;

/** Runs the code of a body, so that a step that it calls is noticed. */
export function inBody<T>(body: Body, work: () => T): T {
  return (storage ??= new (builtin("node:async_hooks").AsyncLocalStorage)<Body>()).run(body, work);
}

export const isName = (name: string): boolean => /^[^\0]+$/.test(name) && name.isWellFormed() && sizeOf(name) <= 256;

export function failed(name: string, { reason, category }: Failure): StepFailed {
  return new StepFailed(name, reason, category);
}

/** Answers a call that finds an entry of another kind. A final error fits every call. */
export function unfit(name: string, step: Step): Error {
  if (step.kind === "failed") return failed(name, step.failure);
  const kinds = {
    result: "the result of another kind of step",
    backoff: "a failed try",
    sleep: "a sleep",
    child: "a child",
  };
  return new Misuse(`the journal has ${kinds[step.kind]} under ${JSON.stringify(name)}; ${RENAME}`);
}

/** A promise that notices its first `await`. Only a wait that is awaited parks the run. */
export class Watched<T> implements Promise<T> {
  readonly [Symbol.toStringTag] = "Promise";
  readonly #onAwait: () => Promise<T>;
  #inner?: Promise<T>;

  constructor(onAwait: () => Promise<T>) {
    this.#onAwait = onAwait;
  }

  then<A = T, B = never>(
    resolved?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return (this.#inner ??= this.#onAwait()).then(resolved, rejected);
  }

  catch<B = never>(rejected?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    return this.then(undefined, rejected);
  }

  finally(last?: (() => void) | null): Promise<T> {
    return this.then().finally(last);
  }
}

export class Site {
  #isAwaited = false;
  #waiter?: Waiter;

  constructor(
    readonly state: State,
    readonly name: string,
    /** Its last frame is the call. */
    readonly caller: Error,
  ) {}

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
    this.state.failed = [];
    if (!isName(name)) {
      this.misuse(`the name has ${sizeOf(name)} bytes; use 1 to 256 of well-formed text`);
    } else if (this.state.named.has(name)) {
      this.misuse(`the name ${JSON.stringify(name)} is used twice in one run; add an id, as in ["page", id]`);
    }
    this.state.named.add(name);
    return this;
  }

  misuse(reason: string): void {
    const line = this.caller.stack?.split("\n").at(-1)?.trim();
    this.state.end({ type: "misuse", reason: `step ${JSON.stringify(fitted(this.name, 256))} ${line}: ${reason}` });
  }

  /** Returns the promise that the handler gets for this call's work. */
  watch<T>(work: Promise<T>): Promise<T> {
    work.catch((error: unknown) => this.#isAwaited || this.state.rejections.hold(work, error));
    return new Watched(() => {
      this.checkPlace();
      this.#isAwaited = true;
      this.state.rejections.release(work);
      if (this.#waiter) this.state.block(this.#waiter, true);
      return work;
    });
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
          if (!state.isFrozen) checked = check();
        } catch (error) {
          if (!(error instanceof StepFailed)) return this.misuse(messageOf(error));
          // While a body runs, the failure could cut that sibling short.
          if (state.bodies.size === 0) {
            for (const name of error.forgets) state.failed.push(name);
            state.isRaising = true;
            state.touch();
            return reject(error);
          }
        }
        if ("value" in checked) resolve(checked.value);
        else state.block((this.#waiter = { need: checked, retry }), this.#isAwaited);
      };
      retry();
    });
  }

  /** Ends the run, and never settles. */
  end(stop?: Stop): Promise<never> {
    if (stop) this.state.end(stop);
    return new Promise(() => {});
  }

  /** Awaits work of the SDK that must not be cut off by a park. */
  async busy<T>(work: Promise<T>): Promise<T> {
    const body = this.state.beginBody();
    try {
      return await work;
    } finally {
      this.state.endBody(body);
    }
  }

  /** Reads a stored value. One that does not fit is misuse. */
  async decode<T>(value: Encoded, schema: Schema<T> | undefined, remedy: string): Promise<T> {
    try {
      const decoding = decode(value, schema, "the stored value");
      return await (schema ? this.busy(decoding) : decoding);
    } catch (error) {
      this.misuse(`${messageOf(error)}; ${remedy}`);
      return this.end();
    }
  }

  /** Stops the run if the call stands in a body. That body then never ends. */
  checkPlace(): this {
    const body = storage?.getStore();
    if (!body || !this.state.bodies.has(body)) return this;
    this.misuse("it is called in the body of another step; move it out of that body");
    body.abandon?.();
    this.state.endBody(body);
    return this;
  }
}
