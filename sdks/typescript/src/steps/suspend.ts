// Sends the requests that suspend an execution for `steps.wait`, and calls the wait's `notify` with the new waitpoints.
//
// If the worker crashed after suspending but before notifying, nobody would ever send a signal. So the suspension is
// opened first while the worker keeps its lease, and the lease is released only after the notification.
import type { Wire } from "../api/types.js";
import { isOutage, messageOf, Permanent, Refused, Transient } from "../core/errors.js";
import { within } from "../core/time.js";
import { isLockout, type Lease } from "../worker/lease.js";
import type { Site } from "./site.js";

/**
 * An address for signals. Whoever has its `executionId`, `id` and `token` may send one, with `client.signal` or `POST
 * /v1/executions/{id}/signal`.
 */
export interface Waitpoint {
  executionId: string;
  id: string;
  /** The name of the step, or of one approver in a quorum. */
  key: string;
  token: string;
}

export type SuspendRequest = Omit<Wire["SuspendRequest"], "execution_id">;

type Issued = Record<"waitpoint_id" | "waitpoint_key" | "waitpoint_token", string>;

/** The waitpoints in a response: the first, and then the others. */
type Opened = Issued & { additional_waitpoints: Issued[] };

/** A wait that has senders to notify. */
interface NotifyingWait extends Pick<Site, "state" | "name"> {
  notify: ((waitpoints: Waitpoint[]) => unknown) | undefined;
}

/** The delay before a wait with several waitpoints starts again, after notifying the senders has failed. */
const RESTART = { resume_delay_ms: 5000 };

/** The time between two checks whether a wait has ended during its notification. */
const END_CHECK_INTERVAL_MS = 5000;

/** Suspends the execution and returns its waitpoints. If the wait has already ended, keeps the lease instead. */
export async function release(state: Site["state"], request: SuspendRequest): Promise<Opened | undefined> {
  const { lease } = state;
  await lease.frames.settle();
  state.isFrozen = true;
  return lease
    .call("suspend", request)
    .then((answer) => {
      if (!("Suspended" in answer)) return undefined;
      state.park();
      return answer.Suspended;
    }, refused)
    .finally(() => state.thaw());
}

/** Notifies the senders before it releases the lease, so that another worker takes over after a crash. */
export async function notifyAndRelease(wait: NotifyingWait, request: SuspendRequest): Promise<Opened | undefined> {
  const { state } = wait;
  const { lease } = state;
  // The suspension that came with the task is about to change. Another try must read it again.
  lease.task.suspension = undefined;
  const answer = await lease.call("suspend", { ...request, notification: "started" }).catch(refused);

  const opened = "Suspended" in answer ? answer.Suspended : answer.AlreadySatisfied;
  const notification = notifySenders(wait, opened);
  try {
    await (opened.additional_waitpoints.length === 0 ? notification : untilWaitEnds(lease, notification));
  } catch (error) {
    // A shutdown may have caused the failure. The next worker then continues with the same waitpoints.
    if (lease.signal.aborted) throw error;
    if (opened.additional_waitpoints.length === 0) {
      await lease.call("suspend", { ...request, notification: "failed" });
      throw error;
    }
    const name = JSON.stringify(wait.name);
    lease.log.warn(`The notification of wait ${name} failed, so the wait starts again: ${messageOf(error)}`);
    return release(state, { ...request, notification: "failed", resume_policy: RESTART });
  }

  const suspended = await release(state, { ...request, notification: "sent" });
  // If the wait has ended first, the workflow continues in another run while this one finishes the notification.
  await notification.catch((error: unknown) => {
    lease.log.warn(`A notification failed after its wait had ended: ${messageOf(error)}`);
  });
  return suspended;
}

/** Awaits a notification, but only until its suspension has closed or reached a timeout that ends it. */
async function untilWaitEnds(lease: Lease, notification: Promise<void>): Promise<void> {
  do {
    if ((await within(END_CHECK_INTERVAL_MS, notification)) || lease.reason) return notification;
  } while (!(await hasWaitEnded(lease)));
}

async function hasWaitEnded(lease: Lease): Promise<boolean> {
  try {
    const last = await lease.host.connection.call("read_suspension", { execution_id: lease.task.id });
    return !!last.closed || (last.timeout_behavior !== "escalate" && (last.timeout_at ?? Infinity) <= lease.now());
  } catch (error) {
    lease.log.warn(`Cannot check whether a wait has ended, so the check will be repeated: ${messageOf(error)}`);
    return false;
  }
}

async function notifySenders({ state, notify }: NotifyingWait, opened: Opened): Promise<void> {
  const executionId = state.lease.task.id;
  const waitpoints = [opened, ...opened.additional_waitpoints].map((issued) => {
    return { executionId, id: issued.waitpoint_id, key: issued.waitpoint_key, token: issued.waitpoint_token };
  });
  await notify?.(waitpoints);
}

/**
 * Turns a request's error into the error of the wait's step. A rejected API key is not the step's fault, and passes
 * through.
 */
function refused(error: unknown): never {
  if (isLockout(error)) throw error;
  const Class = error instanceof Refused && !isOutage(error) ? Permanent : Transient;
  throw new Class(messageOf(error), { category: "wait_refused" });
}
