// Implements `cancelAll`, which cancels all executions that were submitted with the same `group`. A large group takes
// several requests. Executions that are submitted after the first request are not cancelled.
import type { Connection } from "../api/connection.js";
import type { Arguments } from "../api/types.js";
import { advisedMs, isOutage, refuseUnknown } from "../core/errors.js";
import { groupName } from "../core/task.js";
import { backoffMs, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import { current } from "../worker/current.js";

/** The options of `client.cancelAll`. */
export interface CancelAllOptions {
  /** The `group` that the submits have named. */
  group: string;
  /** The text that each cancelled execution shows. */
  reason?: string;
  /** Ends the call early. Some members may then still be open. */
  signal?: AbortSignal;
}

/** The time for which one request cancels members. */
const ROUND_MS = 5000;

/** The time for which one request is retried, provided that the server has responded before. */
const OUTAGE_MAX_MS = 90_000;

export async function cancelAll(
  connection: Connection,
  options: CancelAllOptions,
  namespace?: string,
): Promise<number> {
  if (typeof options !== "object") throw new TypeError("cancelAll takes an options object, as in cancelAll({ group })");
  const { group, reason, signal, ...rest } = options;
  refuseUnknown(rest, "cancelAll");
  const args = { group: groupName(group), reason, namespace };
  // The first request only fixes the cut-off time. The cursor carries that time, so no later retry can move it.
  let answer = await round(connection, { ...args, wait_ms: 0 }, signal);
  let { cancelled } = answer;
  while (answer.next) {
    answer = await round(connection, { ...args, cursor: answer.next, wait_ms: ROUND_MS }, signal);
    cancelled += answer.cancelled;
  }
  return cancelled;
}

/** Sends one request, and retries it through an outage. */
async function round(connection: Connection, args: Arguments<"cancel_group">, signal?: AbortSignal) {
  const until = performance.now() + OUTAGE_MAX_MS;
  for (let failures = 0; ; failures++) {
    try {
      return await connection.call("cancel_group", args, { waitMs: ROUND_MS, signal });
    } catch (error) {
      if (!isOutage(error) || !connection.isProven || performance.now() + advisedMs(error) >= until) throw error;
      await pause(Math.max(backoffMs(failures), advisedMs(error)), signal);
    }
  }
}

/** Warns a handler that submits into its own group. */
export function warnOfOwnGroup(group: string | null | undefined): void {
  const handler = group ? current() : undefined;
  if (!handler || handler.ctx.group !== group) return;
  handler.lease.host.warnOnce(
    `${handler.ctx.kind} submits into its own group, so a cancelAll in progress may miss the new task; ` +
      "use steps.spawn with detached: true instead.",
  );
}
