// The state of one run: its journal, the entries that are not stored yet, and what its branches wait for.
import type { Activation } from "../actors/activation.js";
import type { Wire } from "../api/types.js";
import { type Encoded, fitted } from "../core/codec.js";
import type { StepSettings } from "../core/task.js";
import { type Deferred, deferred, optional } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Output } from "../worker/frames.js";
import type { Lease } from "../worker/lease.js";
import type { Outcome } from "../worker/outcome.js";
import { Rejections } from "../worker/rejections.js";
import { DEFAULTS, type Entry, type Journal } from "./journal.js";
import { Order } from "./order.js";
import type { Step } from "./run.js";

/** An entry that is to be written. */
export type NewEntry = Omit<Wire["NewEntry"], "value" | "value_base64"> & {
  value?: Encoded;
  /** The delay of its child, which the write turns into a time of the server's clock. */
  delayMs?: number;
};

/** What can end a wait: a sleep, the backoff of an error, a child, or a message of the topic `name`. */
export type Source = { kind: "sleep" | "error" | "spawn" | "message"; name: string };

/** The reason why a branch cannot go on. */
export type Need =
  /** Its own entry must become durable. */
  | { need: "write"; name: string }
  | { need: "any"; sources: Source[] }
  /** All these children must end. `name` is the first open one. */
  | { need: "all"; sources: Source[]; name: string }
  /** It wants to suspend the execution, and must be the only wait. */
  | { need: "suspension"; step: string }
  /** It looks again at every change, or at that of `name`. */
  | { need: "turn" }
  | { need: "turn"; name: string };

/** The need of a body that may not start yet. No step can have this name. */
export const START = { need: "turn", name: "\0" } as const;

export interface Testing {
  /** The handler runs anew after each body. */
  rerun: boolean;
  onMisuse(reason: string): void;
}

export interface Settings extends StepSettings {
  testing?: Testing;
  /** The `retries` of the task, if its author may expect them to apply to steps. */
  taskRetries?: number;
}

export interface Waiter {
  need: Need;
  retry(): void;
}

/** The way in which a run ends, once its bodies have ended and its entries are stored. */
export type Stop =
  | Outcome
  /** After a bug in a step, `failed` has the failed steps that the handler has just seen. */
  | { type: "misuse"; reason: string; failed?: string[] }
  | { type: "restart"; value: Encoded }
  | { type: "rerun" };

/** A running body. `abandon` is called if it can never end. */
export interface Body {
  readonly state: State;
  /** True if it has an undo or a transaction. It then goes on for the grace, whatever its caller does. */
  readonly isShielded: boolean;
  step?: Step;
  /** Set if it has a time limit. */
  signal?: AbortSignal;
  /** True if it has returned without knowing of a request to stop. Its frames may still be on their way. */
  hasFinished?: boolean;
  abandon?: () => void;
  output?: Output;
}

export function signalOf({ signal, isShielded, state: { lease } }: Body): AbortSignal {
  return signal ?? (isShielded ? lease.shield : lease.signal);
}

export function refusalEntry(lease: Lease, name: string, reason: string): NewEntry {
  lease.log.warn(`Step ${JSON.stringify(name)} failed, because it cannot be stored: ${reason}`);
  return { kind: "error", name, reason: fitted(reason, 4096), category: "step_refused" };
}

export class State {
  /** The names that this run has used. */
  readonly named = new Set<string>();
  /** The names of its children in mailboxes. */
  readonly messages = new Set<string>();
  /** Set for the method of an actor. */
  activation?: Activation;
  /** The messages that this run has chosen. */
  readonly taking = new Set<number>();
  readonly bodies = new Set<Body>();
  /** The unshielded bodies that go on after their time limit, for at most the grace. */
  readonly overdue = new Set<Body>();
  /** For each topic, the first receive that still waits for a message. */
  readonly receiving = new Map<string, string>();
  /** The moments, on the monotonic clock, until which backoffs are waited out in this run. */
  readonly backoffs = new Map<string, number>();
  readonly rejections: Rejections;
  readonly order: Order;
  /** The `seq` of the last step that an earlier run has stored. */
  readonly inheritedStep: number;
  queue: NewEntry[] = [];
  /** The final errors of bodies. They are stored once no body runs, which is when the handler may see them. */
  readonly finalErrors = new Map<string, NewEntry>();
  /** The steps whose body has failed for good in this run, and whose error the handler has not got. */
  readonly unraised = new Set<string>();
  /** The last write that must precede a body. All later bodies await it, and so start in the order of their calls. */
  opening?: Promise<unknown>;
  /** The number of promises that hold the park off. */
  holds = 0;
  /** True once a step of this run has named an undo. */
  hasUndo = false;
  /** The first step that was called or awaited during a call that may park. */
  lateStep?: string;
  /** The number of queued entries that are sent one by one, to find the one that the server refuses. */
  suspects = 0;
  /** The failed steps that the handler has seen since it last called a step. */
  failed: string[] = [];
  /** The fallbacks that the handler has called since a body last started, each with the `seq` of its failure. */
  readonly fallbacks: { seq: number; name: string }[] = [];
  /** The waits that the handler has called, but not awaited. */
  readonly unstartedWaits = new Set<string>();
  /** The failed steps with which the handler has failed, until they are forgotten. */
  raised?: string[];
  /** True during a call that may end the lease. No step moves then. */
  isFrozen = false;
  /** True from a raised failure to the next turn. No body begins then, since the failure may end the handler. */
  isRaising = false;
  /** True if the step that needs a suspension may begin it. */
  maySuspend = false;
  /** Once this is set, no step returns or begins. */
  stop?: Stop;
  /** The waiters by the name whose change wakes them. Every change wakes those under "". */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** Of the waiters that the handler awaits: those that need a write, and those that need the outside. */
  readonly #writers = new Set<Waiter>();
  readonly #waits = new Set<Waiter>();
  /** The steps whose final error is not stored yet. No body starts meanwhile. */
  readonly #failing = new Set<string>();
  readonly #warned = new Set<string>();
  #hasSucceeded = false;
  #change = deferred();
  /** The results that bodies wait for, by name, until they are stored. */
  readonly #unstored = new Map<string, Deferred<void>>();

  constructor(
    readonly lease: Lease,
    readonly journal: Journal,
    readonly settings: Settings,
  ) {
    this.rejections = new Rejections(lease);
    this.order = new Order(this);
    this.inheritedStep = journal.lastStep;
  }

  /** True if the handler has returned or restarted. The bodies that it has called still run. */
  get hasSucceeded(): boolean {
    return this.#hasSucceeded;
  }

  get mayStartBody(): boolean {
    return this.#hasSucceeded || !(this.#failing.size > 0 || this.isRaising || this.order.isDelivering);
  }

  get hasWaitingBodies(): boolean {
    return this.#waiters.has(START.name);
  }

  /** True while a body keeps the run open. An overdue one does so if an undo may overtake it. */
  get hasBodies(): boolean {
    const mayUnwind = this.lease.mayLinger || (this.hasUndo && this.stop?.type === "fail");
    return this.bodies.size > 0 || (this.overdue.size > 0 && mayUnwind);
  }

  /** True if a branch awaits something that this run cannot bring about. */
  get isWaiting(): boolean {
    return this.#waits.size > 0 && !this.stop;
  }

  /** True if the run can only wait. */
  get isIdle(): boolean {
    if (!this.isWaiting || this.#writers.size > 0 || this.hasBodies || this.holds > 0) return false;
    const isPatient = !this.lease.host.isStopping && [...this.backoffs.values()].some((end) => performance.now() < end);
    return !isPatient && !this.order.isDelivering;
  }

  get isMisused(): boolean {
    return this.stop?.type === "misuse";
  }

  get needs(): Need[] {
    return [...this.#waiters.values()].flatMap((waiters) => Array.from(waiters, ({ need }) => need));
  }

  /** Resolves at the next change. */
  changed(): Promise<void> {
    return (this.#change = deferred()).promise;
  }

  touch(): void {
    this.#change.resolve();
  }

  /** Ends the run. The first cause counts. */
  end(stop: Stop): void {
    if (!this.stop && (stop.type === "complete" || stop.type === "restart")) {
      this.#hasSucceeded = true;
      this.startBodies();
    }
    this.stop ??= stop;
    this.touch();
  }

  /** Ends the run whatever its earlier cause, because it can write no more. */
  break(outcome: Outcome): void {
    this.stop = outcome;
    for (const [name, write] of this.#unstored) write.reject(new Error(`the entry ${name} could not be stored`));
    // A body may wait for a write.
    this.wake("");
  }

  /** Stores the unstable defaults of an actor's state ahead of the first step, whose effect may depend on them. */
  keepDefaults(): void {
    const fields = this.activation?.draft.unstable;
    if (fields && !this.stop && Object.keys(fields).length > 0) this.storeBeforeBodies(DEFAULTS, fields);
  }

  /** Stores a result of the SDK's own once. No further body starts until it is durable. */
  storeBeforeBodies(name: string, value: unknown): void {
    if (this.#unstored.has(name) || this.journal.steps.has(name)) return;
    const write = deferred();
    this.#unstored.set(name, write);
    this.opening = optional(write.promise);
    this.push({ kind: "result", name, value: JSON.stringify(value) });
  }

  /** Notes that the server has parked or suspended the execution. */
  park(): void {
    this.stop = { type: "parked" };
    if (this.lateStep) this.noteLate(this.lateStep);
  }

  /** Logs a step whose branch a park has cut off. */
  noteLate(step: string): void {
    this.lateStep ??= step;
    if (this.stop?.type !== "parked") return;
    const remedy = "Its branch awaited something other than a step; wrap that in steps.busy, or make it a step";
    this.warnOnce("late", `The run was parked before it reached ${step}. ${remedy}.`);
  }

  /** Lets steps move again after a call that has not ended the lease. */
  thaw(): void {
    this.lease.isParking = this.isFrozen = false;
    this.lateStep = undefined;
    this.order.resume();
  }

  warnOnce(subject: string, message: string): void {
    if (!this.#warned.has(subject)) this.lease.log.warn(message);
    this.#warned.add(subject);
  }

  /** Holds the park off until the work has settled. */
  async hold<T>(work: T | PromiseLike<T>): Promise<T> {
    this.holds++;
    this.lease.quietSince = Infinity;
    try {
      return await work;
    } finally {
      this.holds--;
      this.order.resume();
      this.touch();
    }
  }

  startBodies(): void {
    this.wake(START.name);
    this.touch();
  }

  push(entry: NewEntry): void {
    this.queue.push(entry);
    this.touch();
  }

  /** Keeps a step's final error until the running bodies have ended. */
  failStep(name: string, error: NewEntry): void {
    this.finalErrors.set(name, error);
    this.unraised.add(name);
    this.#failing.add(name);
  }

  learn(entries: Entry[]): void {
    for (const { kind, name, reason } of entries) {
      if (kind === "spawn" && reason) {
        this.lease.log.warn(`Step ${JSON.stringify(name)} started a new child: ${reason}`);
      }
    }
    const changed = this.journal.extend(entries);
    for (const name of changed) this.wake(name);
    // An awaited failure has now taken its place in the order, which holds the bodies back from here on.
    if (changed.filter((name) => this.#failing.delete(name)).length > 0) this.startBodies();
    for (const [name, write] of this.#unstored) {
      if (!this.journal.steps.has(name)) break;
      this.#unstored.delete(name);
      write.resolve();
    }
    this.wake("");
  }

  beginBody(isShielded = false): Body {
    const body = { state: this, isShielded };
    this.bodies.add(body);
    this.lease.quietSince = Infinity;
    return body;
  }

  endBody(body: Body): void {
    this.bodies.delete(body);
    this.overdue.delete(body);
    this.order.resume();
    this.touch();
  }

  block(waiter: Waiter, isAwaited: boolean): void {
    const { need } = waiter;
    const lone = need.need === "any" && need.sources.length === 1 ? need.sources[0] : undefined;
    const name = "name" in need ? need.name : lone && lone.kind !== "message" ? lone.name : "";
    this.#waiters.set(name, (this.#waiters.get(name) ?? new Set<Waiter>()).add(waiter));
    if (isAwaited && need.need !== "turn") (need.need === "write" ? this.#writers : this.#waits).add(waiter);
    if (need === START) this.order.resume();
    this.touch();
  }

  wake(name: string): void {
    const waiters = this.#waiters.get(name) ?? [];
    this.#waiters.delete(name);
    for (const waiter of waiters) {
      this.#writers.delete(waiter);
      this.#waits.delete(waiter);
      waiter.retry();
    }
  }
}
