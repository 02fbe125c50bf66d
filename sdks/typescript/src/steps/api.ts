// Defines `Steps`, the object through which a handler calls steps. Each method creates a `Site` for the call, reserves
// the step's name, and passes the work to the module for that kind of step. `driver.ts` explains how a run proceeds.
import type { Address, Calls, TellOptions } from "../actors/actor.js";
import type { Plain, Schema } from "../core/codec.js";
import { messageOf, refuseUnknown } from "../core/errors.js";
import type { TaskLike } from "../core/task.js";
import type { Duration } from "../core/time.js";
import type { Database } from "../database/drivers.js";
import { asks, type StepAsks, tells } from "./asks.js";
import { all, spawn, type Spawned, type Spawning, type SpawnOptions } from "./children.js";
import { type Branch, cause, Choice, sleep, type Won } from "./choice.js";
import { close } from "./close.js";
import { encodeValue, resultEntry, run, type RunOptions, type Step } from "./tries.js";
import { Site } from "./site.js";
import type { RunState } from "./state.js";
import { Transact } from "./transact.js";
import { type Resumed, type Wait, waitFor } from "./wait.js";

/** A text, or a text and ids: `["page", 7]` is `page/7`. A run may use each name once. */
export type StepName = string | readonly [string, ...(string | number | bigint)[]];

/** The name of a step whose value JSON can carry. For any other value, the compiler shows this text. */
type JsonStep<T> = [T] extends [Plain<T>] ? StepName : "this step's value is not JSON: give it a `returns` schema";

type Typed<T> = RunOptions<T> & { returns: Schema<T> };
type Untyped<T> = Omit<RunOptions<T>, "returns">;

/**
 * Each run of a handler starts at its first line, and a step whose name is stored returns at once.
 * When all branches wait, the run parks: its slot is free, and its promises never settle.
 */
export class Steps {
  readonly #state: RunState;
  readonly #prefix: string;

  constructor(state: RunState, prefix = "") {
    this.#state = state;
    this.#prefix = prefix;
  }

  /**
   * Returns the stored value of this name. Without one, calls `body` and returns once its value is durable.
   * A body runs at least once, and is retried three times. Its final error is a `StepFailed`.
   *
   * The step starts when you call `run`, even if you do not await it. If it then fails, the workflow parks instead of
   * completing. A timeout aborts `step.signal`, so pass that to calls such as `fetch`.
   *
   * The loser of a `Promise.race` keeps running. If it has an undo, the workflow parks instead of completing, unless you
   * await the loser again or reverse it with `undoes`. A race against `setTimeout` can have another winner on the next
   * run, so use the option `timeout`.
   *
   * `onError` gets the errors of the body, but not a timeout. Return a `Delay` to run the body later without using a
   * retry, a `Permanent` to fail the step, a `Transient` to set the category or `retryAfter`, or nothing to retry as
   * usual. An error that `onError` throws replaces the body's error.
   */
  run<T>(name: StepName, body: NoInfer<(step: Step) => T | PromiseLike<T>>, options: Typed<T>): Promise<T>;
  run<T>(name: JsonStep<T>, body: (step: Step) => T | PromiseLike<T>, options?: Untyped<T>): Promise<T>;
  run<T>(name: StepName, body: (step: Step) => unknown, given: RunOptions<T> = {}): Promise<T> {
    const site = this.#site(name).claim();
    const options = this.#scoped(given);
    if (typeof body !== "function") site.misuse("the body of a step must be a function; write () => work()");
    return site.watch(
      run(site, options, async ({ step }) => resultEntry(site, encodeValue(site, await body(step)), options)),
    );
  }

  /**
   * Like `run`, but in a transaction of your database. The body's changes commit exactly once.
   *
   * The transaction is rolled back once the worker learns of a cancellation. A body must not commit or roll back by
   * itself: the step then fails permanently with `step_refused`. If the body commits and then returns normally, the
   * worker only logs a warning.
   */
  transact<Tx, T>(
    name: StepName,
    db: Database<Tx>,
    body: NoInfer<(tx: Tx, step: Step) => T | PromiseLike<T>>,
    options: Typed<T>,
  ): Promise<T>;
  transact<Tx, T>(
    name: JsonStep<T>,
    db: Database<Tx>,
    body: (tx: Tx, step: Step) => T | PromiseLike<T>,
    options?: Untyped<T>,
  ): Promise<T>;
  transact<Tx, T>(name: StepName, db: Database<Tx>, body: (tx: Tx, step: Step) => unknown, given: RunOptions<T> = {}) {
    const site = this.#site(name).claim();
    const options = this.#scoped(given);
    return site.watch(
      run(site, options, (next) => new Transact(site, next, db, body, options).commit(), { isShielded: true }),
    );
  }

  /** Sleeps for a time or until a time, on the server's clock. */
  sleep(name: StepName, when: Duration | Date): Promise<void> {
    const site = this.#site(name).claim();
    return site.watch(sleep(site, when));
  }

  /** Creates a child, exactly once, and returns its result. */
  call<Sent, Out>(
    name: StepName,
    task: TaskLike<Sent, Out>,
    payload: NoInfer<Sent>,
    options?: SpawnOptions,
  ): Promise<Out> {
    return spawn(this.#site(name).claim(), task, payload, options ?? {}).result();
  }

  /**
   * Creates a child, exactly once, also if nobody awaits it. An end without success cancels open children.
   * A child that is refused throws where it is awaited. Otherwise this execution goes on, and `explain` names it.
   */
  spawn<Sent, Out>(
    name: StepName,
    task: TaskLike<Sent, Out>,
    payload: NoInfer<Sent>,
    options?: SpawnOptions,
  ): Spawning<Out> {
    return spawn(this.#site(name).claim(), task, payload, options ?? {});
  }

  /** Asks an actor exactly once, as `steps.ask("debit", Wallet.at(key)).debit(5, { undo: "credit" })`. */
  ask<M>(name: StepName, to: Address<unknown, M>): StepAsks<M> {
    return asks(this.#site(name), to);
  }

  /** Sends an actor a message exactly once, as a detached child. Awaiting it waits until that is stored. */
  tell<M>(name: StepName, to: Address<unknown, M>): Calls<M, TellOptions, Spawning<unknown>> {
    return tells(this.#site(name), to);
  }

  /** Waits for every child, and returns their results in order. It throws the first failure, with the rest in `others`. */
  all<const Children extends readonly Spawned[]>(
    children: Children,
  ): Promise<{ -readonly [At in keyof Children]: Children[At] extends Spawned<infer Out> ? Out : never }>;
  all(children: readonly Spawned[]): Promise<unknown[]> {
    const site = this.#site("all");
    return site.watch(all(site, children));
  }

  /** Takes the oldest untaken message of a topic, which may have come before this call. After `timeout` there is none. */
  receive<T = unknown>(
    name: StepName,
    topic: string,
    options?: { returns?: Schema<T>; timeout?: undefined },
  ): Promise<T>;
  receive<T = unknown>(
    name: StepName,
    topic: string,
    options: { returns?: Schema<T>; timeout?: Duration | Date },
  ): Promise<T | undefined>;
  receive<T>(name: StepName, topic: string, options: { returns?: Schema<T>; timeout?: Duration | Date } = {}) {
    const site = this.#site(name).claim();
    const { returns, timeout, ...rest } = options;
    if (!site.hasEnded) refuseUnknown(rest, "receive");
    // A receive that has timed out stays so, also if new code gives it no timeout.
    const stored = site.state.journal.steps.get(site.name);
    const limit = timeout ?? (stored?.kind === "result" && !stored.of ? { seconds: 0 } : timeout);
    const branches = {
      message: this.message(topic, returns),
      ...(limit !== undefined && { timeout: this.timer(limit) }),
    };
    return site.watch(new Choice(site, branches).make().then(({ value }) => value));
  }

  /**
   * Returns the untaken messages of a topic, oldest first. Later sends to it are refused.
   * A message that does not fit `returns` parks the execution, or is skipped under `onBug: "fail"`.
   */
  close<T = unknown>(name: StepName, topic: string, options: { returns?: Schema<T> } = {}): Promise<T[]> {
    const site = this.#site(name).claim();
    const { returns, ...rest } = options;
    refuseUnknown(rest, "close");
    return site.watch(close(site, topic, returns));
  }

  /**
   * Awaits work that is not a step, and keeps the workflow from parking meanwhile. Every run repeats the work.
   *
   * Without `busy`, the workflow parks when another branch waits. If the interrupted branch calls a step afterwards,
   * the worker logs it.
   */
  async busy<T>(work: PromiseLike<T> | (() => T | PromiseLike<T>)): Promise<T> {
    return this.#state.hold(typeof work === "function" ? work() : work);
  }

  /** Waits for the first of several branches, and stores the choice. Other children run on, and other messages stay. */
  first<Branches extends Record<string, Branch>>(name: StepName, branches: Branches): Promise<Won<Branches>> {
    const site = this.#site(name).claim();
    return site.watch(new Choice(site, branches).make()) as Promise<Won<Branches>>;
  }

  /** A branch of `first` that takes the oldest untaken message of a topic. */
  message<T = unknown>(topic: string, schema?: Schema<T>): Branch<T> {
    return { [cause]: { kind: "message", name: topic, schema } };
  }

  /** A branch of `first` that ends after a time or at a time. */
  timer(when: Duration | Date): Branch<undefined> {
    return { [cause]: { kind: "sleep", when } };
  }

  /** Suspends the execution for votes or signals, and stores the outcome. No other wait may stand beside it. */
  wait(name: StepName, wait: Wait): Promise<Resumed> {
    const site = this.#site(name).claim();
    site.checkHoldsKey();
    if (!wait?.rules) site.misuse("steps.wait needs a Wait, such as Wait.approval()");
    return site.watch(waitFor(site, wait));
  }

  /** Returns steps whose names begin with `id` and a slash, for a loop or a shared function. */
  scope(id: string | number | bigint): Steps {
    return new Steps(this.#state, `${this.#prefix}${id}/`);
  }

  /** Returns the value of the last `restart`, or `initial` before the first. */
  carried<T>(initial: T, options?: { returns?: Schema<T> }): Promise<T> {
    const site = this.#site("carried");
    const { carried } = this.#state.journal;
    if (carried === undefined) return Promise.resolve(initial);
    return site.watch(site.decode(carried, options?.returns, "keep the schema compatible with earlier restarts"));
  }

  /** Runs the handler again with an empty journal, and this value as `carried`. Untaken messages stay. */
  restart(value: unknown = null): Promise<never> {
    const site = this.#site("restart");
    this.#state.actor.activation?.forbid(
      site,
      "steps.restart would block the actor's other messages; keep the value in the state, and use me.tell",
    );
    try {
      return site.end({ type: "restart", value: encodeValue(site, value) });
    } catch (error) {
      site.misuse(messageOf(error));
      return site.end();
    }
  }

  #fullName(name: StepName): string {
    return this.#prefix + (Array.isArray(name) ? name.join("/") : String(name));
  }

  /** Adds the prefix of this scope to the step name in `undoes`. */
  #scoped<T>(options: RunOptions<T>): RunOptions<T> {
    return options.undoes === undefined ? options : { ...options, undoes: this.#fullName(options.undoes) };
  }

  /** Only the methods above may call this, so that the third frame is the handler's. */
  #site(name: StepName): Site {
    const limit = Error.stackTraceLimit;
    Error.stackTraceLimit = 3;
    const caller = new Error();
    Error.stackTraceLimit = limit;
    const site = new Site(this.#state, this.#fullName(name), caller);
    const isPart = (part: unknown) => ["string", "number", "bigint"].includes(typeof part);
    if (!(Array.isArray(name) ? name : [name]).every(isPart))
      site.misuse("a step name must be a string, or an array of strings and numbers");
    return site.checkCaller();
  }
}
