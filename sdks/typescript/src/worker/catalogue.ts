// Tells the server which kinds of tasks this worker has, with their options and schemas, so that tools such as
// `leasehold tasks` can show them. It also hands back a claimed task for which the worker has no handler.
//
// Here a *task* is also the declaration of a kind. A claimed task's *terms* are the limits that the server sends with
// it.
import type { AnyActor } from "../actors/actor.js";
import type { Wire } from "../api/types.js";
import { hasFault, isOutage, isRefused, messageOf } from "../core/errors.js";
import { warnOfChanges } from "../core/log.js";
import { request, type Task } from "../core/task.js";
import { performance } from "../core/timers.js";
import type { Host, Lease } from "./lease.js";
import { failure, LEAVE, logFailure, type Outcome, postpone } from "./outcome.js";

/** How long a registration or a declaration retries a 429. The next announcement tries again. */
export const ANNOUNCE_RETRY_MS = 10_000;

const NO_HANDLER = "runtime_no_handler";

/** The time between two declarations. */
const DECLARE_MS = 3_600_000;

/**
 * The most tasks in one request. Even with the largest schemas that the server keeps, it stays below the size limit.
 */
const TASKS_MAX = 100;

/** On an older server: the time for which a task of an unknown kind is given back, and the tasks that are tracked. */
const UNKNOWN_MS = 600_000;
const UNKNOWN_MAX = 10_000;

/** Returns true if the server or its store is too old for a call. */
const isOlder = (error: unknown) => isRefused(error, "route_not_found", "unavailable");

export class Catalogue {
  readonly #warn: ReturnType<typeof warnOfChanges>;
  /** For an older server, the time at which each task without a handler was first claimed. */
  readonly #firstSeen = new Map<string, number>();
  #declareAt = 0;

  constructor(private readonly host: Host) {
    this.#warn = warnOfChanges(host.logger);
  }

  /** Declares the tasks if that is due. It never throws, because the worker can work without it. */
  async declare(
    handlers: { task: Task; actor?: AnyActor }[],
    lanes: string[],
    namespace: string | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    if (performance.now() < this.#declareAt) return;
    const schemas = handlers.flatMap(({ actor }) => (actor ? [[actor.name, actor.schema] as const] : []));
    const actors = schemas.length > 0 ? Object.fromEntries(schemas) : undefined;
    try {
      for (
        const all = handlers.flatMap(({ task, actor }) => this.#describe(task, actor ? [task.policy.lane!] : lanes));
        all.length > 0;
      ) {
        const { warnings } = await this.#send({ namespace, tasks: all.splice(0, TASKS_MAX), actors }, signal);
        for (const warning of warnings ?? []) this.#warn(warning, warning);
      }
    } catch (error) {
      // The polls report an outage.
      if (signal.aborted || isOutage(error)) return;
      if (!isOlder(error))
        this.#warn(
          "declare",
          `Cannot declare this worker's tasks to the server, but they still run: ${messageOf(error)}`,
        );
    }
    this.#declareAt = performance.now() + DECLARE_MS;
  }

  async #send(args: Wire["DeclareTasks"], signal: AbortSignal): Promise<Wire["TasksDeclared"]> {
    try {
      return await this.host.connection.call("declare_tasks", args, { signal, overloadMs: ANNOUNCE_RETRY_MS });
    } catch (error) {
      // A server of 0.3.0 takes no schemas.
      if (!args.actors || !hasFault(error, "unknown_field", "actors")) throw error;
      return this.#send({ ...args, actors: undefined }, signal);
    }
  }

  /** Declares a task for its own lane, or for all of this worker's lanes if the worker does not poll that one. */
  #describe(task: Task, lanes: string[]): Wire["TaskDeclaration"][] {
    const { execution_kind, lane_id = "default", priority, policy = {} } = request(task, undefined, {});
    const shared = {
      execution_kind,
      description: task.description,
      priority,
      policy,
      payload_schema: jsonSchema(task),
    };
    return (lanes.includes(lane_id) ? [lane_id] : lanes).map((lane_id) => ({ ...shared, lane_id }));
  }

  /** Warns of an execution that lacks limits of its task, as one from the command line may. */
  compare({ task: { terms } }: Lease, { kind, policy }: Task): void {
    if (!terms) return;
    const lacks = [
      policy.retries && !terms.max_retries && "retries",
      policy.quota && !terms.quota_policy_id && "quota",
      policy.budgets?.length && !terms.budget_ids?.length && "budgets",
    ].filter(Boolean);
    if (lacks.length === 0) return;
    const remedy =
      "These options are set at submit time, so submit the task object, or use `leasehold submit --as-declared`";
    const warning =
      `An execution of ${JSON.stringify(kind)} runs without the ${lacks.join(" and ")} that the task declares. ` +
      `${remedy}.`;
    this.#warn(warning, warning);
  }

  /** Returns a task without a handler. The server decides whether it waits for another worker or fails. */
  async decline(lease: Lease): Promise<Outcome> {
    const { id, execution_kind: kind, lane_id, handle, steps, tags } = lease.task;
    const lacks = `this worker has no handler for ${JSON.stringify(kind)} in the lane ${JSON.stringify(lane_id)}`;
    try {
      const { outcome, is_first, reason } = await lease.call("decline_task", { handle });
      if (outcome === "failed") logFailure(lease, failure(reason, NO_HANDLER, false));
      else if (is_first) lease.log.warn(`Returning the task to the queue: ${reason}`);
      return { type: "parked" };
    } catch (error) {
      if (lease.isLost) return LEAVE;
      if (!isOlder(error)) return postpone(lease, `${lacks}, and cannot decline it: ${messageOf(error)}`);
    }

    // An older server cannot decline. Postpone the task for `UNKNOWN_MS` and then fail it, unless it has stored steps
    // or is an undo.
    if (steps?.length || tags["leasehold.role"] === "undo") return postpone(lease, lacks);
    const since = this.#firstSeen.get(id) ?? lease.now();
    this.#firstSeen.delete(id);
    if (lease.now() - since >= UNKNOWN_MS) return failure(lacks, NO_HANDLER, false);
    if (this.#firstSeen.set(id, since).size > UNKNOWN_MAX) this.#firstSeen.delete(this.#firstSeen.keys().next().value!);
    return postpone(lease, lacks);
  }
}

/** Returns the JSON Schema of the payload, if its library implements Standard JSON Schema and can express it. */
function jsonSchema({ input }: Task): unknown {
  const standard = input?.["~standard"] as { jsonSchema?: { input(options: object): unknown } } | undefined;
  try {
    // Without this option, Zod gives up on the whole schema for one `Date`.
    return standard?.jsonSchema?.input({ target: "draft-2020-12", libraryOptions: { unrepresentable: "any" } });
  } catch {
    return undefined;
  }
}
