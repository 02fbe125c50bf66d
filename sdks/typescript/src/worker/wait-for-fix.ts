// Makes a task without steps wait for new code, as a workflow does when it parks for a bug.
//
// A park would create a journal, which no handler without steps may run. So the task is delayed instead, and tells
// operators why in a progress report.
import { fitted } from "../core/codec.js";
import { messageOf } from "../core/errors.js";
import { BUG_PREFIX } from "../steps/journal.js";
import { misusePauseMs } from "../steps/plan.js";
import type { Lease } from "./lease.js";

/** The time of a delay that only an operator ends. */
export const NEVER = 253_370_764_800_000;

/** Reports why a task needs new code, and returns the time until which it should be delayed. */
export async function waitForFix(lease: Lease, reason: string): Promise<number> {
  const { handle, lease_epoch, attempt_index } = lease.task;
  lease.log.error(`The task waits until you deploy a fix: ${reason}`);
  try {
    await lease.call("progress", { handle, message: fitted(BUG_PREFIX + reason, 4096) });
  } catch (error) {
    lease.log.warn(`Cannot report why the task waits: ${messageOf(error)}`);
  }

  // Each claim raises the lease epoch, so this counts the earlier claims that began no new attempt.
  return lease.now() + misusePauseMs(Math.max(0, lease_epoch - attempt_index - 1));
}
