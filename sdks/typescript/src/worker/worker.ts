// Defines `Worker`, the public API for registering handlers, actors and schedules, and for starting and stopping. It
// checks the options and collects them in a `Plan`, which a `Pool` then runs.
import type { Actor } from "../actors/actor.js";
import type { MethodHandlers } from "../actors/me.js";
import type { ConnectionOptions } from "../api/connection.js";
import type { Schedule } from "../client/schedule.js";
import { checked, type Codec } from "../codec/envelope.js";
import { LeaseholdError, messageOf, refuseUnknown } from "../core/errors.js";
import { type Logger, stderr } from "../core/log.js";
import { type StepSettings, stepSettings, type Task, toTask } from "../core/task.js";
import type { Telemetry } from "../core/telemetry.js";
import { type Duration, toMs } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Handler, HandlerOf, Middleware, Registration } from "./handle.js";
import { type MethodRegistration, methodRegistration } from "./method.js";
import { type Plan, Pool } from "./pool.js";

/** The options of `new Worker`. */
export interface WorkerOptions extends Omit<ConnectionOptions, "fetch">, StepSettings {
  /** The handlers that run at once. The default is 16. */
  slots?: number;
  /**
   * The further tasks that it claims, which wait for a slot: 0 to 65,536. By default a worker with several slots
   * claims about 50 ms of work ahead while its handlers take at most 10 ms, and only tasks that a wait cannot harm.
   *
   * With an explicit number, a worker that serves a fair lane prefetches at most one task per slot. If a task has a
   * quota or a time limit, the worker gives it back unless it has a slot, and stops prefetching for a minute.
   */
  prefetch?: number;
  /** The queues from which it claims. The default is the lanes of its tasks. */
  lanes?: readonly string[];
  /** What it offers to tasks with `requires`. */
  capabilities?: readonly string[];
  /** The tenant of its schedules. */
  namespace?: string;
  /** The time after which the work of a dead worker runs again. The default is 30 s. */
  lease?: Duration;
  /** The time that handlers have at a stop, and bodies with an undo after a cancel or a timeout. The default is 25 s. */
  grace?: Duration;
  /** The longest block of the event loop through which leases are renewed. The default is 10 minutes. */
  blockedMax?: Duration;
  /**
   * Kills the process if its event loop stays blocked for `blockedMax`, or for `grace` after its last task has timed
   * out or was cancelled. The worker first prints the running tasks to standard error. The default is false.
   *
   * Your process manager must stop any subprocesses and restart the worker. PID 1 cannot kill itself, so give your
   * container an init process, for example with `docker run --init`.
   */
  exitWhenFrozen?: boolean;
  /** The memory for the journals of parked executions. The default is 64 MiB. */
  cacheBytes?: number;
  /** Encrypts values, and keeps large ones elsewhere. Its clients need the same. */
  codec?: Codec;
  /** Gets its log, and that of `ctx.log`. The default writes to standard error. */
  logger?: Logger;
  /** The module `@opentelemetry/api`. Each run and each body then has a span. */
  telemetry?: Telemetry;
}

/** The key under which the test kit reaches a worker's plan. */
export const plan = Symbol("plan");

/** The running workers by name and address. It outlives this module, which a hot reload may replace. */
function started(): Map<string, Pool> {
  return ((globalThis as Record<symbol, Map<string, Pool>>)[Symbol.for("leasehold.workers")] ??= new Map());
}

export function registration<In, Out>(
  task: Task<In, Out, unknown> | string,
  handler: Handler<In, Out>,
  steps?: boolean,
): Registration {
  if (typeof handler !== "function") throw new TypeError("A handler must be a function");
  // Only a handler with exactly one parameter is known to take no steps. A wrapper with `...args` has the length 0.
  return { task: toTask(task), handler: handler as Registration["handler"], takesSteps: steps ?? handler.length !== 1 };
}

/** Runs the handlers of tasks. Register them with `on`, and then call `run` or `start`, which open the connections. */
export class Worker {
  /** @internal */
  readonly [plan]: Plan;
  #pool?: Pool;

  constructor(name: string, options: WorkerOptions = {}) {
    const {
      url,
      token,
      caFile,
      proxy,
      slots = 16,
      lanes,
      capabilities = [],
      namespace,
      logger = stderr,
      ...more
    } = options;
    const {
      prefetch,
      lease,
      grace,
      blockedMax,
      exitWhenFrozen = false,
      cacheBytes = 64 << 20,
      telemetry,
      stepDefaults,
      onBug,
      codec,
      ...rest
    } = more;

    refuseUnknown(rest, "A worker");
    if (typeof name !== "string" || !name) throw new TypeError('A worker needs a name, as in new Worker("payments")');
    if (!Number.isInteger(slots) || slots < 1)
      throw new RangeError(`slots must be a positive integer, got ${String(slots)}`);
    if (prefetch !== undefined && (!Number.isInteger(prefetch) || prefetch < 0 || prefetch > 65_536)) {
      throw new RangeError(`prefetch must be an integer from 0 to 65536, got ${String(prefetch)}`);
    }
    if (typeof exitWhenFrozen !== "boolean") throw new TypeError("exitWhenFrozen must be true or false");

    this[plan] = {
      ...{ name, connection: { url, token, caFile, proxy }, namespace, slots, prefetch, lanes, capabilities },
      ...stepSettings(options),
      codec: checked(codec),
      leaseMs: toMs(lease, "lease") ?? 30_000,
      graceMs: toMs(grace, "grace") ?? 25_000,
      blockedMaxMs: toMs(blockedMax, "blockedMax") ?? 600_000,
      exitWhenFrozen,
      ...{ cacheBytes, logger, telemetry, handlers: new Map(), middleware: [], schedules: new Map() },
    };
  }

  /** Sets the handler of a task. It takes steps unless it declares only its payload, or `steps` is false. */
  on<In, Out>(task: Task<In, Out, unknown> | string, handler: HandlerOf<In, Out>, options?: { steps?: boolean }): this {
    return this.#add(registration(task, handler, options?.steps));
  }

  /** Sets the methods of an actor. Actors have as many `slots` again, and always poll their own lanes. */
  actor<State, M>(actor: Actor<State, M>, handlers: NoInfer<MethodHandlers<State, M>>): this {
    const names = new Set([...actor.tasks.keys(), ...Object.keys(handlers)]);
    for (const made of Array.from(names, (name) => methodRegistration(actor, name, handlers))) this.#add(made);
    return this;
  }

  #add(made: Registration | MethodRegistration): this {
    if (this[plan].handlers.has(made.task.kind))
      throw new TypeError(`${made.task.kind} already has a handler; give each task its own kind`);
    this[plan].handlers.set(made.task.kind, made);
    return this;
  }

  /**
   * Wraps every run of a handler. The first middleware is the outermost.
   *
   * Middleware sees a step's error only after the step's last retry. To see the error of every try, use the step option
   * `onError`. Middleware sees only the first message in a batch of pure methods, so do not use it for access checks.
   */
  use(middleware: Middleware): this {
    this[plan].middleware.push(middleware);
    return this;
  }

  /** Declares all schedules of an owner. Those that an earlier deployment declared, and this one lacks, are retired. */
  schedules(owner: string, schedules: readonly Schedule[]): this {
    this[plan].schedules.set(owner, [...(this[plan].schedules.get(owner) ?? []), ...schedules]);
    return this;
  }

  /**
   * Starts the worker, and leaves signals to the application. It stops a running worker with the same name and address,
   * so give the workers in one process different names.
   *
   * It throws `Refused` with the code `server_too_old` if the server is older than this SDK. If the server cannot be
   * reached, the worker starts and keeps trying, and `join` then gets that error.
   *
   * An unhandled rejection in a handler fails its run. An unhandled `StepFailed` does not, because the workflow may
   * still await that step. If you install your own `unhandledRejection` listener, rejections no longer fail the run.
   * Your listener also receives `StepFailed` errors, and should not exit the process for them.
   */
  async start(): Promise<void> {
    const pool = await this.#launch({ handlesSignals: false });
    pool.done.catch((error: unknown) => pool.logger.error(`The worker stopped with an error: ${messageOf(error)}`));
  }

  /** Claims no more, and starts no further step. After `grace` it cancels its handlers and gives their tasks back. */
  async stop({ grace }: { grace?: Duration } = {}): Promise<void> {
    await this.#pool?.stop(toMs(grace, "grace"));
  }

  /** Resolves when a started worker has stopped. It rejects if the worker has ended by an error, such as a wrong token. */
  async join(): Promise<void> {
    await this.#pool?.done;
  }

  /**
   * Works until SIGTERM or SIGINT, and then shuts down gracefully. No new step starts during the shutdown.
   *
   * Handlers are cancelled after `grace`. The result of a cancelled handler is stored only if it has never read
   * `ctx.signal`. If a handler is still running 3 s later, or on another signal, the process exits with code 1. It does
   * so too if cancelled handlers occupy all slots for a minute.
   *
   * A handler that fails within 5 s of the signal returns to its queue, unless the error is in a step, is permanent or
   * is excluded by `retryOn`, or `max_reclaim_count` is 0.
   */
  async run(): Promise<void> {
    let askedAt: number | undefined;
    const stop = () => {
      // A terminal and a wrapper such as npm may each deliver the first signal.
      if (performance.now() - (askedAt ??= performance.now()) > 1000) process.exit(1);
      if (this.#pool) this.#pool.signalledAt = performance.now();
      void this.stop();
    };
    process.on("SIGTERM", stop).on("SIGINT", stop);
    try {
      const pool = await this.#launch({ handlesSignals: true });
      const lanes = pool.offer.lanes.join(", ");
      const job = lanes ? `polls ${lanes}` : "only declares schedules, and does not claim tasks";
      if (!pool.isStopping) pool.logger.info(`Worker ${pool.plan.name} ${job}.`);
      await pool.done;
    } catch (error) {
      if (!this.#pool?.hasAbandoned) throw error;
      this[plan].logger.error(messageOf(error));
    } finally {
      process.off("SIGTERM", stop).off("SIGINT", stop);
    }
    if (this.#pool?.hasAbandoned) process.exit(1);
  }

  async #launch({ handlesSignals }: { handlesSignals: boolean }): Promise<Pool> {
    const { name, handlers, schedules } = this[plan];
    if (handlers.size + schedules.size === 0)
      throw new LeaseholdError(`The worker ${name} has no handler; add one with worker.on(task, handler).`);
    const pool = new Pool(this[plan], handlesSignals);

    const key = `${name} ${pool.connection.settings.urls.join()}`;
    const previous = started().get(key);
    const unserved = previous?.isStopping
      ? []
      : previous?.offer.lanes.filter((lane) => !pool.offer.lanes.includes(lane));
    if (unserved?.length) {
      pool.logger.warn(
        `The worker ${name} replaces a running worker with the same name, ` +
          `but does not poll its lanes ${unserved.join(", ")}. If both are meant to run, give each its own name.`,
      );
    }

    started().set(key, (this.#pool = pool));
    void Promise.allSettled([pool.done]).then(() => started().get(key) === pool && started().delete(key));
    await Promise.all([previous?.stop(0), pool.start()]);
    return pool;
  }
}
