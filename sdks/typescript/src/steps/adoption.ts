// Warns of an adopted child whose payload the server cannot compare, because it was stored before encryption was on.
//
// After a replay has forgotten a spawn, the server *adopts* the earlier child if the new spawn asks for the same work.
import { hasMark } from "../codec/envelope.js";
import { fromBase64 } from "../core/codec.js";
import type { Lease } from "../worker/lease.js";
import type { NewEntry } from "./entries.js";
import type { Entry } from "./journal.js";

/**
 * Returns a spawn in the response to a write for which the server has adopted the earlier child. A spawn asks for that
 * with `of`, and the server gives a `reason` if it has started a new child instead.
 */
export function findAdoption(items: Entry[], written: NewEntry[]): Entry | undefined {
  const wanted = new Set(written.filter(({ kind, of }) => kind === "spawn" && of).map(({ name }) => name));
  return items.findLast(({ kind, name, reason }) => kind === "spawn" && !reason && wanted.has(name));
}

/** Reads the adopted child's stored payload, and warns if it is not encrypted. */
export async function checkAdoption({ host, task }: Lease, { name, child_id }: Entry): Promise<void> {
  // A worker's API key may lack the right to read payloads.
  const child = await host.connection
    .call("read_execution_context", { execution_id: child_id! })
    .catch(() => undefined);
  if (!child?.input_payload) return;
  const payload = fromBase64(child.input_payload);
  const text = new TextDecoder().decode(payload);
  // `null` is never encrypted. An envelope with a `sha256:` digest was only moved to object storage, without
  // encryption.
  if (text === "null" || (hasMark(payload) && !text.includes('"digests":["sha256:'))) return;
  host.warnOnce(
    `${task.execution_kind} reuses the earlier child of step ${JSON.stringify(name)}, ` +
      "whose payload predates encryption and cannot be compared; rename the step if the payload has changed.",
  );
}
