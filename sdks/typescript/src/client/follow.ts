// Reads the server's event streams, and reconnects when one breaks. They carry an execution's output, an actor's state
// or the feed of events.
//
// A frame of the type `step_retry` tells readers to discard the earlier frames of a step that runs again.
import type { Reply } from "../api/transport.js";
import type { Wire } from "../api/types.js";
import { advisedMs, isOutage, Unreachable } from "../core/errors.js";
import { backoffMs, pause } from "../core/time.js";
import { performance } from "../core/timers.js";

/** A frame, a marker or the end. `text` is that of a text frame, and otherwise empty. */
export type FollowItem = Wire["Followed"] & {
  text: string;
  /** The step whose earlier frames this mark withdraws. A `Transcript` applies it. */
  retriedStep?: string;
};

/** The options of `follow`, which by default begins with the first frame. */
export interface FollowOptions {
  /** Resumes after the item with this cursor. */
  cursor?: string;
  /** Stops following when it aborts. The execution goes on. */
  signal?: AbortSignal;
}

/** Opens one stream. */
export interface Source {
  open(query: string): Promise<Reply>;
  /** Returns false until a request has succeeded. Until then the URL may be wrong, so a failure is not retried. */
  isProven(): boolean;
}

/** The time for which a follower tries to get a stream again. */
const PATIENCE_MS = 60_000;

/** Begins the payload of a retry mark in a mailbox, which readers hide. */
export const MAILBOX_MARK = '{"step":"';

/**
 * Returns the text that readers should see for a frame. A retry mark has text only if it follows JSON frames, where it
 * repeats the last value.
 */
export function frameText({ frame_type, encoding, payload }: Wire["StreamFrame"]): string {
  const isHidden = frame_type === "step_retry" && payload.startsWith(MAILBOX_MARK);
  return encoding === "utf8" && !isHidden ? payload : "";
}

/** Yields an execution's output with the text of each frame, up to its end. */
export async function* follow(source: Source, id: string, options: FollowOptions): AsyncGenerator<FollowItem> {
  // This is the cursor of the final item, so nothing can follow.
  if (options.cursor === "end") return;
  for await (const item of events<Wire["Followed"]>(source, id, options)) {
    const frame = item.type === "frame" ? item : undefined;
    const retriedStep = frame?.frame_type === "step_retry" && frame.correlation_id;
    const text = frame ? frameText(frame) : "";
    yield retriedStep ? { ...item, text, retriedStep } : { ...item, text };
    if (item.type === "ended") return;
  }
}

export function watchPath({ name, key, namespace }: { name: string; key: string; namespace?: string }): string {
  return `/v1/actors/${encodeURIComponent(name)}/watch?${String(new URLSearchParams({ key, ...(namespace && { namespace }) }))}`;
}

/** Yields the states of an actor, each version only once. */
export async function* watch(source: Source, signal?: AbortSignal): AsyncGenerator<Wire["ActorSnapshot"]> {
  let last: Wire["ActorSnapshot"] | undefined;
  for await (const stored of events<Wire["ActorSnapshot"]>(source, "an actor", { signal })) {
    // A new connection begins with the present state.
    if (stored.version !== last?.version) yield (last = stored);
  }
}

/** Yields the items of a feed. A new connection goes on from the last cursor. */
export async function* events<T extends object>(source: Source, id: string, options: FollowOptions): AsyncGenerator<T> {
  const { signal } = options;
  let { cursor } = options;
  // The time at which the current series of failures began.
  let lostAt: number | undefined;

  for (let failures = 0; ;) {
    try {
      const reply = await source.open(cursor === undefined ? "" : `?cursor=${encodeURIComponent(cursor)}`);
      for await (const line of lines(reply.chunks)) {
        const data = line.startsWith("data:") ? (JSON.parse(line.slice(5)) as T & { cursor?: string }) : undefined;
        // The server ends a stream with an error when it cannot read its store, or when the token ends.
        // The next request gets the final answer.
        if (data && !("type" in data || "version" in data || "item" in data))
          throw new Unreachable(`The stream of ${id} ended with an error: ${line.slice(5).trim()}`);

        // A line with a colon is a keep-alive.
        if (data || line.startsWith(":")) lostAt = undefined;
        if (!data) continue;
        cursor = data.cursor ?? cursor;
        failures = 0;
        yield data as T;
      }
      throw new Unreachable(`The stream of ${id} ended early; check the server and its proxy.`);
    } catch (error) {
      signal?.throwIfAborted();
      lostAt ??= performance.now();
      const nextTryAt = performance.now() + advisedMs(error);
      if (!isOutage(error) || !source.isProven() || nextTryAt - lostAt > PATIENCE_MS) throw error;
      await pause(Math.max(backoffMs(failures++), advisedMs(error)), signal);
    }
  }
}

async function* lines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for await (const chunk of chunks) {
      const parts = decoder.decode(chunk, { stream: true }).split("\n");
      parts[0] = rest + parts[0];
      rest = parts.pop()!;
      yield* parts;
    }
  } catch (cause) {
    throw new Unreachable("The stream lost its connection; check the server and the network.", { cause });
  }
}
