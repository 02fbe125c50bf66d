// Encodes the requests and decodes the responses of `/v1/exchange`, which reports results and claims tasks in one call.
//
// A body has a head in JSON, followed by the raw results or payloads. That avoids the cost of base64 and of parsing
// them.
import type { Reply } from "../api/transport.js";
import type { Wire } from "../api/types.js";
import { type Encoded, sizeOf } from "../core/codec.js";
import type { Assignment } from "./lease.js";

/** Ends the head. JSON cannot hold this byte. */
const SEPARATOR = 0x1e;

/** The values from which the first task of a response differs. */
const INITIAL = { attempt_index: 0, priority: 0, retry_count: 0, lease_reclaim_count: 0, tags: {} };

export interface Completion {
  handle: string;
  result: Encoded;
}

/**
 * One claimed task. `size` is the length of its payload, and `changes` has the fields that differ from the previous
 * task.
 */
type Row = [id: string, handle: string, size: number, createdAt: number, expiresAt: number, changes: object];

/** The answer to an item of a batch. */
export type Answered = { outcome: "refused"; answer: Wire["ItemError"] } | { outcome: "other"; answer?: unknown };

/** Returns the body of a request. `items` are those of a batch. */
export function pack(completions: Completion[], items: string[]): Uint8Array {
  let length = 0;
  const rows = completions.map(({ handle, result }) => {
    const size = result === undefined ? null : sizeOf(result);
    length += size ?? 0;
    return [handle, size, typeof result === "string" ? "json" : null];
  });
  const head = `{"completions":${JSON.stringify(rows)},"items":[${items.join()}]}`;
  const body = Buffer.alloc(sizeOf(head) + 1 + length);
  let end = body.writeUInt8(SEPARATOR, body.write(head));
  for (const { result } of completions) {
    if (typeof result === "string") end += body.write(result, end);
    else if (result) body.set(result, (end += result.length) - result.length);
  }
  return body;
}

/** Reads the answers. Those to the completions come first. */
export async function unpack(reply: Reply, parse: (json: string) => unknown): Promise<Answered[]> {
  const bytes = await reply.bytes();
  const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const end = body.includes(SEPARATOR) ? body.indexOf(SEPARATOR) : body.length;
  const head = parse(body.toString("utf8", 0, end)) as {
    items: (0 | Answered | { outcome: "polled"; answer: Row[] })[];
  };
  return head.items.map((item) => {
    // A successful completion is answered with just a 0.
    if (item === 0) return { outcome: "other" };
    if (item.outcome !== "polled") return item;
    return { outcome: "other", answer: { tasks: tasksOf(item.answer, body.subarray(end + 1)) } };
  });
}

/** Each row names only the members in which it differs from the task before it. */
function tasksOf(rows: Row[], payloads: Buffer): Assignment[] {
  const members: Record<string, unknown> = { ...INITIAL };
  const last = members as Assignment;
  let end = 0;

  const tasks = rows.map(([id, handle, size, created_at, lease_expires_at, changes]): Assignment => {
    for (const [name, value] of Object.entries(changes)) members[name] = value ?? undefined;
    const dash = id.indexOf("-");

    // A literal gives all tasks one shape, which a spread would not.
    return {
      id,
      // The row has the id only as `fpN-UUID`. This is its other spelling.
      execution_id: `{fp:${id.slice(2, dash)}}:${id.slice(dash + 1)}`,
      handle,
      created_at,
      lease_expires_at,
      // It is copied, so that a task which runs long does not keep the whole answer.
      payload: Buffer.from(payloads.subarray(end, (end += size))),
      payload_encoding: last.payload_encoding,
      namespace: last.namespace,
      lane_id: last.lane_id,
      execution_kind: last.execution_kind,
      kind: last.kind,
      lease_epoch: last.lease_epoch,
      lease_ttl_ms: last.lease_ttl_ms,
      attempt_index: last.attempt_index,
      priority: last.priority,
      retry_count: last.retry_count,
      lease_reclaim_count: last.lease_reclaim_count,
      fair: last.fair,
      trace_context: last.trace_context,
      terms: last.terms,
      suspension: last.suspension ?? (members.suspension_unread ? undefined : null),
      actor: last.actor,
      tags: { ...last.tags },
      steps: last.steps && { ...last.steps },
    };
  });

  if (end !== payloads.length)
    throw new SyntaxError("Invalid poll response: the payload sizes do not match the data received");
  return tasks;
}
