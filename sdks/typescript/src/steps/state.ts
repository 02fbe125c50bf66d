// Holds the state of one run of a handler with steps. Each part guards its own fields, and the methods here are the
// rules that involve several parts.
import type { Encoded } from "../core/codec.js";
import type { StepSettings } from "../core/task.js";
import { deferred } from "../core/time.js";
import type { Lease } from "../worker/lease.js";
import { LEAVE, type Outcome } from "../worker/outcome.js";
import { Rejections } from "../worker/rejections.js";
import { Abandoned } from "./abandoned.js";
import { ActorRun } from "./actor-run.js";
import { Bodies } from "./bodies.js";
import type { Body } from "./body.js";
import { Defaults } from "./defaults.js";
import type { NewEntry } from "./entries.js";
import { Failures } from "./failures.js";
import { Fallbacks } from "./fallbacks.js";
import { Holds } from "./holds.js";
import type { Entry, Journal } from "./journal.js";
import { Names } from "./names.js";
import { Order } from "./order.js";
import { PendingChoices } from "./pending-choices.js";
import { ANY_CHANGE, START, type Waiter, Waiters } from "./waiters.js";
import { Writes } from "./writes.js";

/** The settings that only the test kit uses. */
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

/** The way in which a run ends, once its bodies have ended and its entries are stored. */
export type Stop =
  | Outcome
  /**
   * After a bug in a step, `failed` has the failed steps that the handler has just seen. `givesUp` has the steps that
   * later runs must not return.
   */
  | { type: "misuse"; reason: string; failed?: readonly string[]; givesUp?: string[]; isUnstored?: true }
  | { type: "restart"; value: Encoded }
  | { type: "rerun" };

/** Everything that belongs to one run of a handler with steps. */
export class RunState {
  readonly names = new Names();
  readonly writes: Writes;
  readonly waiters = new Waiters();
  readonly order: Order;
  readonly bodies = new Bodies();
  readonly holds = new Holds();
  readonly choices = new PendingChoices();
  readonly abandoned = new Abandoned();
  readonly failures = new Failures();
  readonly fallbacks: Fallbacks;
  readonly actor: ActorRun;
  readonly defaults = new Defaults(this);
  readonly rejections: Rejections;

  #stop?: Stop;
  #hasSucceeded = false;
  #isFrozen = false;
  /** The first step that was called or awaited while the run was frozen. */
  #lateStep?: string;
  readonly #warned = new Set<string>();
  #change = deferred();

  constructor(
    readonly lease: Lease,
    readonly journal: Journal,
    readonly settings: Settings,
  ) {
    this.writes = new Writes(lease, journal);
    this.order = new Order(this);
    this.fallbacks = new Fallbacks(this);
    this.actor = new ActorRun(this);
    this.rejections = new Rejections(lease);
  }

  /** Once this is set, no step returns or begins. */
  get stop(): Stop | undefined {
    return this.#stop;
  }

  /** True if the handler has returned or restarted. The bodies that it has called still run. */
  get hasSucceeded(): boolean {
    return this.#hasSucceeded;
  }

  /** True during a call that may end the lease. No step moves then, because a body could run without a lease. */
  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  set isFrozen(isFrozen: boolean) {
    this.#isFrozen = isFrozen;
    this.lease.isParking = isFrozen;
  }

  get isMisused(): boolean {
    return this.#stop?.type === "misuse";
  }

  /** False while a failure or another outcome is on its way to the handler, which might end in reaction to it. */
  get mayStartBody(): boolean {
    return this.#hasSucceeded || !(this.failures.blocksBodies || this.order.isDelivering);
  }

  /**
   * True while a body keeps the run open. One that has outlasted its timeout does so only if an undo could otherwise
   * overtake it.
   */
  get hasBodies(): boolean {
    const mayUnwind = this.lease.mayLinger || (this.bodies.hasUndo && this.#stop?.type === "fail");
    return !this.bodies.isEmpty || (this.bodies.hasOverdue && mayUnwind);
  }

  /** True if a branch awaits something that this run cannot bring about. */
  get isWaiting(): boolean {
    return this.waiters.hasWaits && !this.#stop;
  }

  /** True if the run can only wait. */
  get isIdle(): boolean {
    if (!this.isWaiting || this.waiters.hasWriters || this.hasBodies || this.holds.count > 0) return false;
    const awaitsBackoff = !this.lease.host.isStopping && this.holds.hasBackoff;
    return !awaitsBackoff && !this.order.isDelivering;
  }

  /** Resolves at the next `touch`. */
  changed(): Promise<void> {
    return (this.#change = deferred()).promise;
  }

  /** Wakes the driver. */
  touch(): void {
    this.#change.resolve();
  }

  /** Ends the run. The first cause counts. */
  end(stop: Stop): void {
    if (!this.#stop && (stop.type === "complete" || stop.type === "restart")) {
      this.#hasSucceeded = true;
      // This must precede the next line, because a stopped run wakes no step.
      this.startBodies();
    }
    this.#stop ??= stop;
    this.touch();
  }

  /**
   * Parks for a body that has run and left no stored outcome. That replaces the handler's outcome, which ignores the
   * effect. The park has no timer, because another run would repeat the body.
   */
  endForOperator(reason: string): void {
    if (!this.lease.reason && this.#stop?.type !== "leave") {
      this.#stop = undefined;
      this.#hasSucceeded = false;
    }
    this.end(this.lease.reason ? LEAVE : { type: "misuse", reason, isUnstored: true });
  }

  /** Ends the run whatever its earlier cause. */
  replaceStop(outcome: Outcome): void {
    this.#stop = outcome;
  }

  /** Ends the run because it can write no more. */
  break(outcome: Outcome): void {
    this.replaceStop(outcome);
    this.writes.noteBroken();
    // A body may wait for a write.
    this.waiters.wake(ANY_CHANGE);
  }

  /** Notes that the server has parked or suspended the execution. */
  park(): void {
    this.replaceStop({ type: "parked" });
    if (this.#lateStep) this.noteLate(this.#lateStep);
  }

  /** Logs a step whose branch a park has cut off. In a frozen run, that waits until the park is certain. */
  noteLate(step: string): void {
    this.#lateStep ??= step;
    if (this.#stop?.type !== "parked") return;
    const remedy = "Its branch awaited something other than a step; wrap that in steps.busy, or make it a step";
    this.warnOnce("late", `The run was parked before it reached ${step}. ${remedy}.`);
  }

  /** Lets steps move again after a call that has not ended the lease. */
  thaw(): void {
    this.isFrozen = false;
    this.#lateStep = undefined;
    this.order.resume();
  }

  warnOnce(subject: string, message: string): void {
    if (!this.#warned.has(subject)) this.lease.log.warn(message);
    this.#warned.add(subject);
  }

  /** Holds the park off until the work has settled. */
  async hold<T>(work: T | PromiseLike<T>): Promise<T> {
    this.holds.add();
    this.lease.quietSince = Infinity;
    try {
      return await work;
    } finally {
      this.holds.release();
      this.order.resume();
      this.touch();
    }
  }

  push(entry: NewEntry): void {
    this.writes.push(entry);
    this.touch();
  }

  /** Stores a result of the SDK's own once. No further body starts until it is durable. */
  storeBeforeBodies(name: string, value: unknown): void {
    if (this.writes.pushBeforeBodies(name, value)) this.touch();
  }

  /** Adds entries to the journal, and wakes the branches that they concern. */
  learn(entries: Entry[]): void {
    for (const { kind, name, reason } of entries) {
      if (kind === "spawn" && reason) {
        this.lease.log.warn(`Step ${JSON.stringify(name)} started a new child: ${reason}`);
      }
    }

    const changed = this.journal.extend(entries);
    for (const name of changed) this.waiters.wake(name);
    // An awaited failure has now taken its place in the order, which holds the bodies back from here on.
    if (this.failures.noteStored(changed)) this.startBodies();
    this.writes.noteAccepted();
    this.waiters.wake(ANY_CHANGE);
  }

  /** Makes the waiting bodies check again whether they may start. */
  startBodies(): void {
    this.waiters.wake(START.name);
    this.touch();
  }

  beginBody({ isShielded }: Pick<Body, "isShielded">): Body {
    const body = { state: this, isShielded };
    this.bodies.begin(body);
    this.lease.quietSince = Infinity;
    return body;
  }

  endBody(body: Body): void {
    this.bodies.end(body);
    this.order.resume();
    this.touch();
  }

  block(waiter: Waiter, options: { isAwaited: boolean }): void {
    this.waiters.block(waiter, options);
    if (waiter.need === START) this.order.resume();
    this.touch();
  }
}
