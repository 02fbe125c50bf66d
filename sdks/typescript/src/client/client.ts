// Defines `Client`, through which an application submits work, reaches executions and actors, and manages schedules,
// budgets and quotas.
import { type Actor, actor, type AnyActor } from "../actors/actor.js";
import { type ActorHandle, Actors } from "../actors/handle.js";
import { type ConnectionOptions, omitsNamespace } from "../api/connection.js";
import { TicketHolder, TicketQueues } from "../api/tickets.js";
import type { Answer, Arguments, Operation, Wire } from "../api/types.js";
import { CodedConnection } from "../codec/connection.js";
import type { Codec } from "../codec/envelope.js";
import { encode, toBase64 } from "../core/codec.js";
import { perRequest } from "../core/edge.js";
import { isRefused, Refused, refuseUnknown } from "../core/errors.js";
import { type Logger, stderr } from "../core/log.js";
import { isUuid, limitId } from "../core/names.js";
import { type TaskLike, toTask, withPayload } from "../core/task.js";
import { type Telemetry, traceContext } from "../core/telemetry.js";
import { type Duration, toMs } from "../core/time.js";
import type { Transaction } from "../database/drivers.js";
import { createWithin } from "../database/inbox.js";
import type { Waitpoint } from "../steps/wait.js";
import { Creator } from "./creator.js";
import { type EventOptions, type FeedEvent, subscribe } from "./events.js";
import { Execution, type Link } from "./execution.js";
import { Flow } from "./flow.js";
import { cancelAll, type CancelAllOptions, warnOfOwnGroup } from "./groups.js";
import { type QuotaOptions, quotaTerms, quotaUpdate } from "./quotas.js";
import { Results } from "./result.js";
import type { Schedule } from "./schedule.js";
import { checkWithin, type CreateOptions, toDraft, warnOfDifference } from "./submit.js";

/** The options of `new Client`. */
export interface ClientOptions extends ConnectionOptions {
  /** The tenant of its executions, flows and schedules. */
  namespace?: string;
  /** The module `@opentelemetry/api`. A submit then carries the active span. */
  telemetry?: Telemetry;
  /** Encrypts values, and keeps large ones elsewhere. Its workers need the same. */
  codec?: Codec;
  /** Gets its warnings. The default writes to standard error. */
  logger?: Logger;
}

/** The options of `client.submit`. They override those of the task. */
export interface SubmitOptions extends CreateOptions {
  /**
   * An open transaction on the server's own database. The execution exists only if that commits.
   *
   * It cannot be combined with `policy` or `refuseDifferent`, and a `delay` is computed from this machine's clock.
   */
  within?: Transaction;
}

/** The terms of `client.createBudget`. */
export interface BudgetOptions {
  /** The most of each dimension, such as `{ tokens: 100_000 }`. */
  limits: Record<string, number>;
  /** Usage above these amounts is reported as a soft breach, and stops no work. */
  softLimits?: Record<string, number>;
  /** Sets the usage to zero at this interval, or at the times of this cron text. */
  reset?: Duration | string;
  /** The zone of a cron text in `reset`, such as `Europe/Berlin`. The default is UTC. */
  timeZone?: string;
  /** The execution that breaches a limit can `fail`, or `suspend` until there is room. With `none` it decides. */
  stopWork?: Wire["StopWork"];
  /** While it is spent, it holds only executions that have not started. Workflows then go on after their sleeps. */
  finishStarted?: boolean;
}

/**
 * The key of a client's connection and other internals, for the test kit and the codec's tools. It is a global symbol,
 * so that it also works on a client from another copy of this package.
 */
export const link = Symbol.for("leasehold.link");

/**
 * Submits and manages work. It does not connect or read its settings until its first call, so a module may export one.
 *
 * Any call throws `Refused` if the server rejects it, and `Unreachable` if no server can be reached. The SDK does not
 * read `HTTP_PROXY`, `HTTPS_PROXY` or `NO_PROXY`. In Cloudflare Workers, all incoming requests can share one client,
 * with or without `nodejs_compat`.
 *
 * It needs a server of its own release or later. A call that an older server does not know throws `Refused` with the
 * code `server_too_old`.
 */
export class Client {
  /** @internal */
  readonly [link]: Link;
  readonly #namespace?: string;
  readonly #telemetry?: Telemetry;
  /** Returns the batcher of submits. In an edge runtime, each incoming request needs its own. */
  readonly #creator: () => Creator;
  readonly #actors: Actors;

  constructor(options: ClientOptions = {}) {
    if (typeof options !== "object") throw new TypeError("Client takes an options object, as in new Client({ url })");
    const { namespace, telemetry, url, token, caFile, proxy, fetch, codec, logger = stderr, ...rest } = options;
    refuseUnknown(rest, "A client");
    const connection = new CodedConnection({ url, token, caFile, proxy, fetch }, codec);
    this[link] = { connection, results: new Results(connection), logger };
    this.#namespace = namespace;
    this.#telemetry = telemetry;
    const queues = new TicketQueues();
    this.#creator = perRequest(() => new Creator(connection, new TicketHolder(queues)));
    this.#actors = new Actors(this[link], namespace, telemetry);
  }

  /** Creates an execution, and returns once it is durable. Concurrent submits share one request. */
  async submit<Sent, Out>(
    task: TaskLike<Sent, Out>,
    ...[payload, options]: undefined extends Sent
      ? [payload?: NoInfer<Sent>, options?: SubmitOptions]
      : [payload: NoInfer<Sent>, options?: SubmitOptions]
  ): Promise<Execution<Out>> {
    const { within, ...rest } = options ?? {};
    if (within) checkWithin(toTask(task), rest);
    const trace_context = traceContext(this.#telemetry);
    // A transaction must not wait for the server, which may be down.
    const now = within ? () => Promise.resolve(Date.now()) : this[link].connection.now;
    const draft = toDraft(task, payload, rest, now, this[link].connection.codec);
    const { create } = draft;
    create.namespace = this.#namespace;
    warnOfOwnGroup(create.policy?.group);
    if (trace_context) create.policy = { ...create.policy, trace_context };

    if (within) {
      await draft.ready;
      const row = await this[link].connection.forInbox(withPayload(create, draft.payload));
      return this.execution(await createWithin(within, row), task);
    }

    const { id, differs } = await this.#creator().create(draft);
    // Only a plain idempotency key gets the warning. `singleton`, `replacing` and `debounce` expect submits that
    // differ.
    const isPlain = rest.idempotencyKey !== undefined && (create.policy?.on_duplicate ?? "keep") === "keep";
    const execution = new Execution(this[link], id, toTask(task).output, differs !== undefined, differs);
    if (isPlain) warnOfDifference(this[link].logger, create.execution_kind, rest.idempotencyKey!, execution);
    return execution;
  }

  /** Returns the handle of a known execution. The task gives its result a type. */
  execution<Out>(id: string, task?: TaskLike<unknown, Out>): Execution<Out> {
    return new Execution(this[link], id, task === undefined ? undefined : toTask(task).output);
  }

  /** Returns the execution that holds a key. `singleton` also finds the key of `replacing` and of `debounce`. */
  async find<Out>(
    task: TaskLike<unknown, Out>,
    { idempotencyKey, singleton }: Pick<CreateOptions, "idempotencyKey" | "singleton">,
  ): Promise<Execution<Out> | undefined> {
    if (!idempotencyKey === !singleton) throw new TypeError("Pass exactly one of idempotencyKey and singleton");
    const { kind } = toTask(task);
    const args = { idempotency_key: idempotencyKey || `${kind}:${singleton}`, namespace: this.#namespace };
    const holder = await this.call("find_execution", args).catch((error: unknown) => {
      if (!isRefused(error, "execution_not_found")) throw error;
    });
    if (!holder) return undefined;
    if (holder.kind !== kind)
      throw new TypeError(`The key belongs to execution ${holder.id}, which has the kind ${holder.kind}, not ${kind}`);
    return new Execution(this[link], holder.id, toTask(task).output, false, [], holder.earlier_holders);
  }

  /**
   * Cancels a group in this client's namespace, and resolves once no member is open. Later submits go on.
   * Returns the number of executions that it has cancelled itself, which may be fewer than all members.
   */
  cancelAll(options: CancelAllOptions): Promise<number> {
    return cancelAll(this[link].connection, options, this.#namespace);
  }

  /**
   * Returns the feed of the events after this call, or after `cursor`.
   *
   * The feed reconnects automatically, without losing or repeating events. With `checkpoints`, it also yields
   * `checkpoint` items, which give you a newer cursor even when no event matches your filter. A client that has a
   * namespace filters by that namespace.
   */
  events(options: EventOptions = {}): Promise<AsyncGenerator<FeedEvent>> {
    return subscribe(this[link].connection, { namespace: this.#namespace, ...options });
  }

  /** Returns the handle of the actor with this key. Every key has one, so nothing is created. */
  actor<State, M>(given: Actor<State, M> | string, key: string): ActorHandle<State, M> {
    const kind: AnyActor = typeof given === "string" ? actor(given) : given;
    return this.#actors.handle(kind.at(key)) as ActorHandle<State, M>;
  }

  /** Answers a wait, with a waitpoint that its `notify` was given. */
  async signal(to: Waitpoint, name: string, value?: unknown, { by }: { by?: string } = {}): Promise<void> {
    const encoded = encode(value, "the signal's value");
    const content = typeof encoded === "object" ? { payload: toBase64(encoded) } : { payload_json: value };
    const target = { execution_id: to.executionId, waitpoint_id: to.id, waitpoint_token: to.token };
    const signal = { signal_name: name, source_identity: by, idempotency_key: crypto.randomUUID(), ...content };
    await this[link].connection.call("deliver_signal", { ...target, ...signal }, { repeatable: true });
  }

  /** Begins a flow, a graph of executions. Add its members, and then submit it. */
  flow(kind: string): Flow {
    return new Flow(this[link], kind, this.#namespace);
  }

  /** Creates or changes a schedule. The answer has its next five times. */
  async putSchedule({ name, request }: Schedule): Promise<Wire["ScheduleAnswer"]> {
    const answer = await this.call("put_schedule", { ...request, ...this.#schedule(name) });
    for (const warning of answer.schedule?.warnings ?? []) this[link].logger.warn(warning);
    return answer;
  }

  /** Returns the definition, the counts and the last runs. Throws `Refused` for an unknown name. */
  async getSchedule(name: string): Promise<Wire["ScheduleAnswer"]> {
    return found(name, await this.call("get_schedule", this.#schedule(name)));
  }

  /** Skips its times until `resumeSchedule`. Open runs go on. Throws `Refused` for an unknown name. */
  async pauseSchedule(name: string): Promise<void> {
    found(name, await this.call("pause_schedule", this.#schedule(name)));
  }

  /** Ends a pause, whose times get no runs. Throws `Refused` for an unknown name. */
  async resumeSchedule(name: string): Promise<void> {
    found(name, await this.call("resume_schedule", this.#schedule(name)));
  }

  /** Removes a schedule, whose open runs go on. Returns false if there was no such schedule. */
  async deleteSchedule(name: string): Promise<boolean> {
    return (await this.call("delete_schedule", this.#schedule(name))).outcome !== "not_found";
  }

  /** Starts one run now. The answer names its execution or its flow. */
  async triggerSchedule(name: string): Promise<Wire["ScheduleTriggered"]> {
    const trace_context = traceContext(this.#telemetry);
    const args = { ...this.#schedule(name), idempotency_key: crypto.randomUUID(), trace_context };
    return found(name, await this[link].connection.call("trigger_schedule", args, { repeatable: true }));
  }

  #schedule(name: string) {
    return { name, namespace: this.#namespace };
  }

  /** Creates a budget under a name or a UUID of your choice, unless it exists. */
  async createBudget(id: string, options: BudgetOptions): Promise<void> {
    const { limits, softLimits, reset, timeZone, stopWork, finishStarted, ...rest } = options;
    refuseUnknown(rest, "A budget");
    await this.#createLimit("create_budget", id, {
      budget_id: limitId(id, "budget"),
      hard_limits: limits,
      soft_limits: softLimits,
      ...(typeof reset === "string" ? { reset_cron: reset } : { reset_interval_ms: toMs(reset, "reset") }),
      reset_time_zone: timeZone,
      stop_work: stopWork,
      finish_started: finishStarted || undefined,
    });
  }

  /** Creates a quota policy under a name or a UUID of your choice, unless it exists. `putQuota` also changes one. */
  async createQuota(id: string, options: QuotaOptions): Promise<void> {
    await this.#createLimit("create_quota_policy", id, quotaTerms(id, options));
  }

  /** Creates a quota policy, or gives an existing one these limits. A limit that is left out is lifted. */
  async putQuota(id: string, options: QuotaOptions): Promise<void> {
    try {
      await this.call("update_quota_policy", quotaUpdate(id, options));
    } catch (error) {
      if (!isRefused(error, "quota_policy_not_found")) throw error;
      await this.createQuota(id, options);
    }
  }

  async #createLimit<Name extends "create_budget" | "create_quota_policy">(
    operation: Name,
    name: string,
    args: Arguments<Name>,
  ) {
    const answer = await this.call(operation, isUuid(name) ? args : { ...args, name });
    for (const warning of (answer as { warnings?: string[] }).warnings ?? []) this[link].logger.warn(warning);
  }

  /**
   * Calls any operation of the HTTP API by its `operationId`. Path, query and body share one object.
   *
   * It does not add the client's namespace. If the client has one, an operation that takes a `namespace` needs it in
   * the arguments: a name, or `undefined` for the server's default, which in a filter means all namespaces.
   */
  async call<Name extends Operation>(
    operation: Name,
    args: Arguments<Name>,
    options: { signal?: AbortSignal } = {},
  ): Promise<Answer<Name>> {
    if (this.#namespace && omitsNamespace(operation, args)) {
      throw new TypeError(
        `call("${operation}") does not add the client's namespace, so it could affect other namespaces; ` +
          `pass namespace: ${JSON.stringify(this.#namespace)}, or namespace: undefined to leave it out on purpose`,
      );
    }
    const { timeout_ms, wait_ms, block_ms, max_wait_ms } = (args ?? {}) as Record<string, number | undefined>;
    // The server may hold the request for as long as one of these arguments says, so the timeout must allow for that.
    const waitMs = Number(timeout_ms ?? wait_ms ?? block_ms ?? max_wait_ms) || 5000;
    return this[link].connection.call(operation, args, { ...options, waitMs });
  }
}

/** Turns the outcome `not_found` of an operation on a schedule into an error. */
function found<T extends { outcome: string }>(name: string, answer: T): T {
  if (answer.outcome !== "not_found") return answer;
  const message = `Schedule ${JSON.stringify(name)} not found; if a worker declares it, use the name OWNER:NAME.`;
  throw new Refused(message, "not_found", 404);
}
