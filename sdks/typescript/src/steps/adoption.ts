// Warns of an adopted child whose payload the server cannot compare, because it was stored before encryption was on.
//
// After a replay has forgotten a spawn, the server *adopts* the earlier child if the new spawn asks for the same work.
import { hasMark } from "../codec/envelope.js";
import { fromBase64 } from "../core/codec.js";
import type { Lease } from "../worker/lease.js";
import type { NewEntry } from "./entries.js";
import type { Entry } from "./journal.js";

/** Returns a spawn in the answer to a write that goes on with its earlier child. */
export function findAdoption(items: Entry[], written: NewEntry[]): Entry | undefined {
  const wanted = new Set(written.filter(({ kind, of }) => kind === "spawn" && of).map(({ name }) => name));
  return items.findLast(({ kind, name, reason }) => kind === "spawn" && !reason && wanted.has(name));
}

export async function checkAdoption({ host, task }: Lease, { name, child_id }: Entry): Promise<void> {
  // A worker's API key may lack the right to read payloads.
  const child = await host.connection
    .call("read_execution_context", { execution_id: child_id! })
    .catch(() => undefined);
  if (!child?.input_payload) return;
  const payload = fromBase64(child.input_payload);
  const text = new TextDecoder().decode(payload);
  if (text === "null" || (hasMark(payload) && !text.includes('"digests":["sha256:'))) return;
  host.warnOnce(
    `${task.execution_kind} reuses the earlier child of step ${JSON.stringify(name)}, ` +
      "whose payload predates encryption and cannot be compared; rename the step if the payload has changed.",
  );
}
