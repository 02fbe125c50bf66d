// Makes a task wait if this worker's codec cannot decode its values, for example because an encryption key is missing.
// That is a fault of the deployment, so the task must neither fail nor use a retry.
import { messageOf } from "../core/errors.js";
import { doublingMs } from "../core/time.js";
import { misuseWrite } from "../steps/plan.js";
import { show } from "./coding.js";
import type { Lease } from "./lease.js";
import { type Outcome, postpone } from "./outcome.js";

/** Each park in a row doubles the next wait. After this many, the wait has reached its limit of an hour. */
const DOUBLINGS_MAX = 12;

const WAIT_MAX_MS = 300_000;

/** Gives a task back for 5 s, and for twice as long with each return, because each claim uses the rate of its quota. */
export function awaitCodec(lease: Lease, error: Error): Outcome {
  const { lease_epoch, attempt_index } = lease.task;
  // Each claim raises the epoch, and a return begins no attempt. So all workers count alike.
  const returns = Math.max(0, lease_epoch - attempt_index - 1);
  return postpone(lease, error.message, doublingMs(returns, 5000, WAIT_MAX_MS) / 1000);
}

/**
 * Parks a workflow, for twice as long each time. The task of a plain handler is given back instead, because parking
 * writes a journal entry, and a handler without steps refuses an execution that has one.
 */
export async function park(lease: Lease, error: Error, takesSteps: boolean): Promise<Outcome> {
  const { steps } = lease.task;
  await show(lease, error);
  if (!takesSteps || !steps) return awaitCodec(lease, error);
  lease.log.error(`The task is waiting for the codec: ${error.message}`);
  try {
    const { items } = await lease.call("list_steps", { after: Math.max(0, steps.length - DOUBLINGS_MAX) });
    const newest = items.slice(items.findLastIndex(({ name }) => name) + 1);
    const journal = { misuses: newest.filter(({ kind }) => kind === "error").length };
    lease.isParking = true;
    await lease.writer.write(misuseWrite({ journal }, error.message), steps.length);
    lease.lose("parked");
    return { type: "parked" };
  } catch (refusal) {
    return postpone(lease, `cannot park the execution: ${messageOf(refusal)}`);
  }
}
