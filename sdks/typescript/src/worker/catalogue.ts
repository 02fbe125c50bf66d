// Tells the server which kinds of tasks this worker has, with their options and schemas, so that tools such as
// `leasehold tasks` can show them. It also hands back a claimed task for which the worker has no handler.
import type { AnyActor } from "../actors/actor.js";
import type { Wire } from "../api/types.js";
import { isOutage, messageOf, unlessThrown } from "../core/errors.js";
import { warnOfChanges } from "../core/log.js";
import { request, type Task } from "../core/task.js";
import { performance } from "../core/timers.js";
import type { Host, Lease } from "./lease.js";
import { failure, LEAVE, logFailure, type Outcome, postpone } from "./outcome.js";

/** How long a call that announces a worker retries a 429, before it counts as an outage. */
export const ANNOUNCE_RETRY_MS = 10_000;

const NO_HANDLER = "runtime_no_handler";

/** The time between two declarations. */
const DECLARE_MS = 3_600_000;

/**
 * The most tasks in one request. Even with the largest schemas that the server keeps, it stays below the size limit.
 */
const TASKS_MAX = 100;

export class Catalogue {
  readonly #warn: ReturnType<typeof warnOfChanges>;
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
    const options = { signal, overloadMs: ANNOUNCE_RETRY_MS };
    try {
      const all = handlers.flatMap(({ task, actor }) => this.#describe(task, actor ? [task.policy.lane!] : lanes));
      while (all.length > 0) {
        const args = { namespace, tasks: all.splice(0, TASKS_MAX), actors };
        const { warnings } = await this.host.connection.call("declare_tasks", args, options);
        for (const warning of warnings ?? []) this.#warn(warning, warning);
      }
    } catch (error) {
      // The polls report an outage.
      if (signal.aborted || isOutage(error)) return;
      this.#warn(
        "declare",
        `Cannot declare this worker's tasks to the server, but they still run: ${messageOf(error)}`,
      );
    }
    this.#declareAt = performance.now() + DECLARE_MS;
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
    const { execution_kind: kind, lane_id, handle } = lease.task;
    try {
      const { outcome, is_first, reason } = await lease.call("decline_task", { handle });
      if (outcome === "failed") logFailure(lease, failure(reason, NO_HANDLER, false));
      else if (is_first) lease.log.warn(`Returning the task to the queue: ${reason}`);
      return { type: "parked" };
    } catch (error) {
      if (lease.isLost) return LEAVE;
      const lacks = `this worker has no handler for ${JSON.stringify(kind)} in the lane ${JSON.stringify(lane_id)}`;
      return postpone(lease, `${lacks}, and cannot decline it: ${messageOf(error)}`);
    }
  }
}

/** Returns the JSON Schema of the payload, if its library implements Standard JSON Schema and can express it. */
function jsonSchema({ input }: Task): unknown {
  const standard = input?.["~standard"] as { jsonSchema?: { input(options: object): unknown } } | undefined;
  // Without this option, Zod gives up on the whole schema for one `Date`.
  return unlessThrown(() =>
    standard?.jsonSchema?.input({ target: "draft-2020-12", libraryOptions: { unrepresentable: "any" } }),
  );
}
