// Runs a worker from its start to its shutdown. A task passes through these modules in order:
//
//   poller    claims it, for the free places in `slots`
//   suspects  starts tasks that may crash the worker one at a time
//   pacer     spaces starts out, so that a blocking handler does not use up other tasks' timeouts
//   start     gives it back if it has waited too long
//   handle    loads its journal, and calls its handler or actor `method`
//   outcome   reports it, through `lease` and `outbox`
//
// Meanwhile `keeper` renews its lease from a thread.
import { Connection, type ConnectionOptions } from "../api/connection.js";
import type { Schedule } from "../client/schedule.js";
import { LeaseholdError } from "../core/errors.js";
import { type Logger, warnOnce } from "../core/log.js";
import { builtin } from "../core/node.js";
import type { Telemetry } from "../core/telemetry.js";
import { deferred, nextTurn, optional, within } from "../core/time.js";
import { clearInterval, performance, setInterval } from "../core/timers.js";
import { Cache } from "../steps/cache.js";
import { BlockMonitor } from "./blocks.js";
import { Catalogue } from "./catalogue.js";
import { countsFromClaim, Earned } from "./earned.js";
import { type Deployment, handle } from "./handle.js";
import { Keeper } from "./keeper.js";
import { type Assignment, type Host, Lease } from "./lease.js";
import { Outbox } from "./outbox.js";
import { type Outcome, outcomeOf, report } from "./outcome.js";
import { Pacer, stagger } from "./pacer.js";
import { awaitServer, type Offer, Poller, type PollHost } from "./poller.js";
import { POLL_WAIT_MS } from "./polls.js";
import { Presence } from "./presence.js";
import { Slots } from "./slots.js";
import { Delivery } from "./start.js";
import { isSuspect, Suspects } from "./suspects.js";

/** A worker's checked options, with its handlers and schedules. */
export interface Plan extends Deployment {
  name: string;
  connection: ConnectionOptions;
  namespace?: string;
  slots: number;
  /** If it is not set, the worker sizes its prefetch itself; see `earned.ts`. */
  prefetch?: number;
  lanes?: readonly string[];
  capabilities: readonly string[];
  leaseMs: number;
  graceMs: number;
  blockedMaxMs: number;
  exitWhenFrozen: boolean;
  cacheBytes: number;
  schedules: Map<string, Schedule[]>;
  logger: Logger;
  telemetry?: Telemetry;
}

/** Asks the server to time an attempt out only at a renewal, so that a dead worker's tasks are reclaimed. */
const TIMEOUTS_CAPABILITY = "leasehold.timeouts";

/** The time that open polls get to end by themselves. */
const POLL_END_MS = POLL_WAIT_MS + 1000;

/** A task that has waited longer is renewed before it starts. */
const FRESH_MS = 1000;

/** The most unstarted tasks that are given back at the same time. Each needs a connection. */
const RETURNS_MAX = 32;

/** The time that cancelled handlers have to stop, at the end of a stop. */
const CANCEL_WAIT_MS = 3000;

/** The time after which a quiet run is logged, and a worker gives up whose slots are all held by cancelled handlers. */
const STUCK_MS = 60_000;

/** The most tasks that a worker holds for each slot or prefetch place. This bounds the unsent reports in an outage. */
const HELD_FACTOR = 4;

/** A handler whose result will still count is not stuck, although it was cancelled. */
const isStuck = (lease: Lease) => performance.now() - lease.cancelledAt >= STUCK_MS && !lease.isLapseUnnoticed;

export class Pool implements Host {
  readonly connection: Connection;
  readonly outbox: Outbox;
  readonly logger: Logger;
  readonly warnOnce: (message: string) => void;
  readonly telemetry?: Telemetry;
  readonly keeper: Keeper;
  readonly suspects = new Suspects();
  readonly delayedIds = new Set<string>();
  readonly blocks = new BlockMonitor((ms) => {
    for (const { pacer, running } of [this.#slots, this.#actorSlots]) pacer.noteBlock(ms, running);
  });
  readonly #id: string;
  readonly #cache: Cache;
  readonly #catalogue: Catalogue;
  readonly #loggedAsHung = new WeakSet<Lease>();
  readonly #presence: Presence;
  readonly #stopping = new AbortController();
  /** Aborts the polls that are open now. */
  #hangUp = new AbortController();
  readonly #end = deferred();
  /** Each lease until its report is done. */
  readonly #leases = new Map<Lease, Promise<void>>();
  readonly #slots: Slots;
  readonly #earned?: Earned;
  /** Actors have slots of their own, so that handlers which wait for them cannot take all. */
  readonly #actorSlots: Slots;
  /** True once a task from a mailbox has arrived. Only then does the test kit look for paused mailboxes. */
  hasMetMailboxes = false;
  signalledAt = -Infinity;
  /** The latest give-backs of unstarted tasks. Each further one waits for the oldest of these. */
  readonly #returns: Promise<boolean | void>[] = [];
  #polling?: Promise<unknown>;
  #error?: Error;
  /** Settles when the worker has ended. */
  readonly done = optional(this.#end.promise);

  constructor(
    readonly plan: Plan,
    readonly handlesSignals = false,
  ) {
    this.connection = new Connection(plan.connection);
    this.outbox = new Outbox(this.connection);
    this.logger = plan.logger;
    this.warnOnce = warnOnce(plan.logger);
    this.telemetry = plan.telemetry;

    this.#id = `${builtin("node:os").hostname()}-${process.pid}-${crypto.randomUUID().slice(0, 8)}`;
    const { leaseMs, blockedMaxMs, graceMs } = plan;
    const exitsWhenFrozen = plan.exitWhenFrozen && !plan.testing;
    this.keeper = new Keeper(this, { leaseMs, blockedMaxMs, graceMs, exitsWhenFrozen });
    this.#cache = new Cache(plan.cacheBytes);
    this.#catalogue = new Catalogue(this);

    if (plan.prefetch === undefined && plan.slots > 1) this.#earned = new Earned(plan.slots);
    const pacer = () => new Pacer(plan.slots, this.blocks);
    this.#slots = new Slots({ slots: plan.slots, prefetch: plan.prefetch ?? 0 }, pacer(), this.#earned);
    this.#actorSlots = new Slots({ slots: plan.slots, prefetch: 0 }, pacer());

    const tasks = this.#offerFor(this.#slots).lanes;
    const actors = this.#offerFor(this.#actorSlots).lanes;
    for (const lane of tasks.filter((lane) => actors.includes(lane))) {
      this.logger.warn(
        `Tasks and actors share the lane ${JSON.stringify(lane)}, so tasks can take all slots from the actors; ` +
          "use separate lanes.",
      );
    }

    const { name: worker_id, namespace } = plan;
    const entries = [this.#slots, this.#actorSlots].map((slots) => {
      const own = [...plan.handlers].filter(([, { actor }]) => !!actor === (slots === this.#actorSlots));
      const kinds = own.map(([kind]) => kind).slice(0, 256);
      return { ...this.#offerFor(slots), worker_id, namespace, slots: plan.slots, kinds };
    });
    // Listed, slots without handlers would make their lane look served.
    const listed = entries.filter(({ lanes }) => lanes.length > 0);
    this.#presence = new Presence(this, { namespace, entries: listed }, plan.schedules, (signal) =>
      this.#catalogue.declare([...plan.handlers.values()], this.#offerFor(this.#slots).lanes, namespace, signal),
    );
  }

  get graceMs(): number {
    return this.plan.graceMs;
  }

  get isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  /** True if a handler was still running at the end. */
  get hasAbandoned(): boolean {
    return this.#running.length > 0;
  }

  get #running(): Lease[] {
    return [...this.#slots.running, ...this.#actorSlots.running];
  }

  /** The lanes and capabilities of the slots for tasks and for actors together. */
  get offer(): Offer {
    const tasks = this.#offerFor(this.#slots);
    const actors = this.#offerFor(this.#actorSlots);
    const both = (member: "lanes" | "capabilities") => [...new Set([...tasks[member], ...actors[member]])];
    return { ...tasks, lanes: both("lanes"), capabilities: both("capabilities") };
  }

  /** Returns the lanes and capabilities of the handlers that use these slots. */
  #offerFor(slots: Slots): Offer {
    const isForActors = slots === this.#actorSlots;
    const handlers = [...this.plan.handlers.values()].filter(({ actor }) => !!actor === isForActors);
    const lanes = (!isForActors && this.plan.lanes) || handlers.map(({ task }) => task.policy.lane ?? "default");
    const steps = handlers.some(({ takesSteps }) => takesSteps) ? ["leasehold.steps", "leasehold.steps.2"] : [];
    const actors = new Set(handlers.flatMap(({ actor }) => (actor ? `leasehold.actor.${actor.name}` : [])));
    const capabilities = [...this.plan.capabilities, ...steps, ...actors];
    const served = lanes.length > 0 ? [...new Set(lanes)] : ["default"];
    // The server counts busy slots by instance, so a second set of slots needs its own id.
    const suffix = isForActors && handlers.length < this.plan.handlers.size ? "-actors" : "";
    return { worker_instance_id: this.#id + suffix, lanes: handlers.length > 0 ? served : [], capabilities };
  }

  #pollOfferFor(slots: Slots): Offer {
    const offer = this.#offerFor(slots);
    // The test kit skips time, so only the server's own timer can end a hung handler there.
    if (!this.plan.testing) offer.capabilities.push(TIMEOUTS_CAPABILITY);
    return offer;
  }

  /** Resolves once the worker polls or has met an outage. Throws if the server is too old, or rejects the worker. */
  async start(): Promise<void> {
    const fail = (error: unknown) => this.#fail(error);
    const outage = deferred();
    const announced = awaitServer(this, this.#stopping.signal, outage.resolve)
      .then(() => this.#presence.announce())
      .catch(fail);
    announced.then(() => this.#presence.stay()).catch(fail);
    const keeping = this.keeper.start().catch(fail);
    const ready = Promise.all([keeping, announced]);

    this.blocks.start(() => this.keeper.heartbeat());
    const watch = setInterval(() => {
      this.#logQuietRuns();
      this.#logHungHandlers();
      this.#stopIfStuck(this.#slots);
      this.#stopIfStuck(this.#actorSlots);
    }, 1000);

    const loops = (slots: Slots) => [true, false].map((waits) => this.#poller(slots).run(waits).catch(fail));
    this.#polling = ready
      .then(() => Promise.all([this.#slots, this.#actorSlots].flatMap(loops)))
      .finally(() => clearInterval(watch));
    await Promise.race([ready, Promise.all([keeping, outage.promise]), this.done]);
    if (this.#error) await this.done;
  }

  /**
   * Stops claiming tasks and starting steps, and gives handlers `graceMs` to finish. It never throws.
   *
   * With `hangsUp`, open polls are aborted instead of being read to their end.
   */
  async stop(graceMs = this.plan.graceMs, hangsUp = false): Promise<void> {
    if (hangsUp) this.#hangUp.abort();
    if (!this.isStopping) {
      this.#stopping.abort();
      this.#slots.close();
      this.#actorSlots.close();
      void this.#drain(graceMs).then(() => (this.#error ? this.#end.reject(this.#error) : this.#end.resolve()));
    }
    await Promise.allSettled([this.done]);
  }

  #fail(error: unknown): void {
    if (this.isStopping) return;
    this.#error = error as Error;
    void this.stop();
  }

  /** Shuts down: waits for handlers, cancels the remaining ones, reports what it can, and abandons the rest. */
  async #drain(graceMs: number): Promise<void> {
    const polled = within(POLL_END_MS, Promise.resolve(this.#polling)).then(() => this.#hangUp.abort());
    await within(graceMs, Promise.all(this.#leases.values()));
    for (const lease of this.#running) lease.cancel("shutdown");
    const reported = within(CANCEL_WAIT_MS, Promise.all(this.#leases.values()));
    await Promise.all([polled, reported]);

    // Wait for the tasks without a running handler, which are only being reported or given back.
    const running = new Set(this.#running);
    const late = [...this.#leases].filter(([lease]) => !running.has(lease));
    const returned = Promise.all(late.map(([, done]) => done));
    // A long queue needs more time to go back, and gets it while it shrinks.
    for (let left = Infinity; this.#leases.size < left;) {
      left = this.#leases.size;
      await within(CANCEL_WAIT_MS, returned);
    }

    for (const lease of this.#leases.keys()) {
      const effect = "If it still has its lease, the task runs again after that lease expires.";
      lease.log.warn(`The handler did not stop in time for the shutdown. ${effect}`);
      lease.isDropped = true;
      lease.lose("shutdown");
    }
    this.blocks.stop();
    await Promise.all([this.keeper.stop(), this.#presence.leave()]);
  }

  #poller(slots: Slots): Poller {
    const { plan, outbox, logger } = this;
    const heldMax = () => HELD_FACTOR * (plan.slots + (plan.prefetch ?? this.#earned?.prefetch() ?? 0));
    const host: PollHost = {
      ...{ plan, outbox, logger, stopping: this.#stopping.signal, suspects: this.suspects },
      hangUp: () => this.#hangUp.signal,
      holdsTooMany: () => this.#leases.size >= heldMax(),
      blocks: this.blocks,
      offer: () => this.#pollOfferFor(slots),
      begin: (...response) => this.#begin(slots, ...response),
    };
    return new Poller(host, slots);
  }

  /** Warns of workflows that have spent a minute outside any step or wait, and so may be stuck. */
  #logQuietRuns(): void {
    for (const lease of this.#running) {
      if (performance.now() - lease.quietSince < STUCK_MS) continue;
      lease.quietSince = Infinity;
      lease.log.warn(
        "The handler has spent a minute outside any step or wait; if it is waiting for a lock or limiter that a " +
          "parked run still holds, release that in ctx.onRunEnd. Wrap other long work in a step or in steps.busy.",
      );
    }
  }

  #logHungHandlers(): void {
    for (const lease of this.#running) {
      if (!isStuck(lease) || this.#loggedAsHung.has(lease)) continue;
      this.#loggedAsHung.add(lease);
      lease.log.warn(
        `The handler was cancelled a minute ago (${lease.reason}), but still runs and holds a slot. ` +
          "Pass ctx.signal to the calls that it awaits.",
      );
    }
  }

  /**
   * Stops the worker if cancelled handlers hold all slots, because JavaScript cannot end them, and no task could run
   * again.
   */
  #stopIfStuck({ running }: Slots): void {
    // A cancelled run that waits for the server to store its steps is not stuck.
    for (const lease of running) if (lease.reason && lease.openCalls > 0) lease.cancelledAt = performance.now();
    if (this.isStopping || running.size < this.plan.slots) return;
    if (![...running].every(isStuck)) return;
    this.#error = new LeaseholdError(
      "All slots are occupied by cancelled handlers that have not stopped for a minute; " +
        "check ctx.signal in long handlers.",
    );
    void this.stop(0);
  }

  /**
   * Registers a poll's tasks with the keeper, and queues them for slots.
   *
   * If suspects are given back, the other tasks start only afterwards.
   */
  #begin(slots: Slots, tasks: Assignment[], mayBeStale: boolean, unreadMs: number, transitMs: number): void {
    const delivery = new Delivery(tasks.length, unreadMs, this.blocks.measure(), transitMs);
    const leases = tasks.map((task, at) => new Lease(this, task, delivery, at));
    this.hasMetMailboxes ||= tasks.some(({ actor }) => actor);
    this.keeper.add(leases);

    const admitted: Lease[] = [];
    const returns: Promise<void>[] = [];
    for (const lease of leases) {
      if (this.suspects.admit(lease)) admitted.push(lease);
      else returns.push(this.suspects.track(this.#track(slots, lease, Promise.resolve(false), false)));
    }
    const returned = returns.length > 0 ? Promise.all(returns) : undefined;

    const callbacks = this.#stagger(admitted);
    for (const [at, slot] of slots.enter(admitted, (lease) => this.#mayWait(lease)).entries()) {
      const lease = admitted[at]!;
      const ready = isSuspect(lease.task)
        ? lease.excuse(this.#endPolls(lease))
        : (returned?.then(nextTurn) ?? callbacks?.[at]);
      void this.#track(slots, lease, ready?.then(() => slot) ?? slot, mayBeStale);
    }
  }

  /** Resolves once no poll is open, and the other suspects are back at the server. */
  async #endPolls(lease: Lease): Promise<void> {
    const settled = this.suspects.settled(lease);
    if (await within(POLL_END_MS, settled)) return;

    this.#hangUp.abort();
    this.#hangUp = new AbortController();
    await settled;
  }

  /** Returns nothing if waiting can harm none of the tasks. They then start at once. */
  #stagger(leases: Lease[]): Promise<void>[] | undefined {
    if (!leases.some(({ limitMs, task }) => limitMs < Infinity || task.terms.first_start)) return undefined;
    const { turns, done } = stagger(leases, ({ task }) => !!this.plan.handlers.get(task.execution_kind)?.takesSteps);
    if (done) this.outbox.holdUntil(done);
    return turns;
  }

  /** Starts the work on a task, and remembers it so that a shutdown can wait for it. */
  #track(slots: Slots, lease: Lease, turn: Promise<boolean>, mayBeStale: boolean): Promise<void> {
    const done = this.#work(slots, lease, turn, mayBeStale);
    this.#leases.set(lease, done);
    return done;
  }

  /**
   * Returns true if a task may wait for a slot under the user's `prefetch`, without losing time that counts against it.
   */
  #mayWait(lease: Lease): boolean {
    // A suspect is isolated for a limited time, which would run out while it waits in the queue.
    return !isSuspect(lease.task) && !countsFromClaim(lease.task.terms);
  }

  /** Takes one task from its claim to its report. `turn` resolves to false if it gets no slot. */
  async #work(slots: Slots, lease: Lease, turn: Promise<boolean>, mayBeStale: boolean): Promise<void> {
    const { start } = lease;
    let outcome: Outcome | undefined;
    try {
      // The answer may have waited for a blocked event loop, while nobody renewed its leases.
      if (mayBeStale && start.check()) await lease.confirm();
      const hasSlot = await turn;
      if (hasSlot && slots.hasTimeoutsAtRisk) await slots.pacer.nextStart();
      if (hasSlot && !start.hasHappened && slots.pacer.needsProbe(lease)) await slots.pacer.admit(lease);

      const mayStart = hasSlot && start.check();
      // Meanwhile the task may have been cancelled or replaced. After a pause of this process, another worker may have
      // it.
      if (mayStart && lease.ageMs > Math.min(FRESH_MS, this.plan.leaseMs)) await lease.confirm();
      if (mayStart && !this.isStopping && !lease.reason)
        outcome = await handle(lease, this.plan, this.#cache, this.#catalogue);
    } catch (error) {
      outcome = outcomeOf(lease, error);
    }

    // Free the slot before reporting, so that a slow report does not delay the next handler.
    const hooks = lease.endRun();
    if (hooks) await hooks;
    if (!lease.frames.isFlushed) await lease.frames.settle();
    slots.pacer.noteRunEnd(lease);
    slots.leave(lease);

    const runsAgain = await this.#report(lease, outcome);
    slots.pacer.endProbe(lease);
    if (lease.mayLinger) await lease.writer.release();
    if (runsAgain && !lease.isLost) return this.#work(slots, lease, slots.enter([lease], () => true)[0]!, false);

    this.suspects.leave(lease);
    lease.isDropped = true;
    this.keeper.drop(lease);
    this.#leases.delete(lease);
  }

  #report(lease: Lease, outcome: Outcome | undefined): Promise<boolean | void> | undefined {
    if (!outcome || (outcome.type === "leave" && !lease.start.hasHappened)) return this.#giveBack(lease);
    return report(lease, outcome);
  }

  #giveBack(lease: Lease): Promise<boolean | void> {
    const oldest = this.#returns.length < RETURNS_MAX ? undefined : this.#returns.shift();
    const returned = Promise.resolve(oldest).then(() => report(lease, { type: "leave", isStarted: false }));
    this.#returns.push(returned);
    return returned;
  }
}
