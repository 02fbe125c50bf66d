// Implements `client.events`, a feed of the changes to executions that reconnects without losing or repeating events.
//
// The server's feed contains *checkpoints*, items with a cursor from which a new connection can resume.
import type { Connection } from "../api/connection.js";
import type { Wire } from "../api/types.js";
import { refuseUnknown } from "../core/errors.js";
import { events } from "./follow.js";

/**
 * The options of `client.events`. `family`, `namespace`, `lane`, `kind`, `tag` and `executionId` are filters, and an
 * event must match them all.
 */
export interface EventOptions {
  /** `now`, which is the default, `start`, or the `cursor` of an event. */
  cursor?: string;
  family?: Wire["EventFamily"];
  namespace?: string;
  lane?: string | readonly string[];
  kind?: string | readonly string[];
  /** A tag, written `key=value`. */
  tag?: string;
  executionId?: string;
  /** Also yields items of the type `checkpoint`, whose cursor moves on while no event matches. */
  checkpoints?: boolean;
  /** Stops the feed when it aborts. */
  signal?: AbortSignal;
}

/**
 * One change, such as a claim or an end. Every end has the `type` `completed`, with an `outcome`. A checkpoint has no
 * `id` and no `execution_id`, and `caught_up` is true once the feed has no backlog.
 */
export type FeedEvent = (
  Wire["EventView"] | { type: "checkpoint"; caught_up: boolean; id?: never; execution_id?: never }
) & {
  /** Resumes without a loss. Up to 100 events may then come again. */
  cursor: string;
};

/**
 * Returns the feed. It first connects briefly to turn a cursor such as `now` into a fixed position, so that no event
 * after this call is missed. It connects again only when the feed is read.
 */
export async function subscribe(connection: Connection, options: EventOptions): Promise<AsyncGenerator<FeedEvent>> {
  const { cursor = "now", family, namespace, lane, kind, tag, executionId, checkpoints, signal, ...rest } = options;
  refuseUnknown(rest, "An event feed");
  const filters = Object.entries({ family, namespace, lane_id: lane, kind, tag, execution_id: executionId })
    .map(([name, value]) => (value === undefined ? "" : `&${name}=${encodeURIComponent(String(value))}`))
    .join("");
  const source = {
    open: (query: string) =>
      connection.send({ method: "GET", path: `/v1/events${query}${filters}`, signal }, (reply) => reply),
    isProven: () => connection.isProven,
  };
  const from = (cursor: string) => events<Wire["EventItem"]>(source, "events", { cursor, signal });
  let start = cursor;
  for await (const first of from(cursor)) {
    if (first.item === "checkpoint") start = first.cursor;
    break;
  }
  return unrepeated(from(start), start, checkpoints);
}

/**
 * Drops the events that a new connection repeats, which are those since the last checkpoint. Ids ascend within a
 * partition, so it is enough to remember the last one of each.
 */
async function* unrepeated(
  items: AsyncIterable<Wire["EventItem"]>,
  cursor: string,
  checkpoints = false,
): AsyncGenerator<FeedEvent> {
  const passed = new Map<string, string>();
  for await (const item of items) {
    if (item.item === "checkpoint") {
      cursor = item.cursor;
      if (checkpoints) yield { ...item, type: "checkpoint" };
      continue;
    }
    const [partition = "", ...numbers] = item.id.split("-");
    // The last event of a change has no index, and `~` sorts behind all digits.
    const place = `${numbers.map((number) => number.padStart(20, "0")).join("")}~`;
    if (place <= (passed.get(partition) ?? "")) continue;
    passed.set(partition, place);
    // The id is rewritten to the spelling that the rest of the SDK returns, which needs no quotes in a shell.
    yield { ...item, execution_id: item.execution_id?.replace(/^\{fp:(\d+)\}:/, "fp$1-"), cursor };
  }
}
