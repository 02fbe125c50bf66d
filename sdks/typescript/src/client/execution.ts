// Defines `Execution`, the handle through which a client waits for one execution, inspects it and controls it.
import { segment } from "../api/connection.js";
import { isOverload } from "../api/overload.js";
import type { Wire } from "../api/types.js";
import type { CodedConnection } from "../codec/connection.js";
import { decode, encode, type Schema, toBase64 } from "../core/codec.js";
import { advisedMs, ExecutionFailed, isOutage, isRefused, Refused, REJECTED, StillRunning } from "../core/errors.js";
import type { Logger } from "../core/log.js";
import { FALLBACK } from "../core/markers.js";
import { backoffMs, type Duration, pause, toMs } from "../core/time.js";
import { performance } from "../core/timers.js";
import { follow, type FollowItem, type FollowOptions } from "./follow.js";
import type { End, Results } from "./result.js";

/** What handles share with their client. */
export interface Link {
  connection: CodedConnection;
  results: Results;
  logger: Logger;
  /** Set in tests. It skips time until an execution has ended, or throws with the reason why it does not. */
  skip?: (id: string, timeoutMs: number | undefined) => Promise<void>;
}

/** Limits a client's wait for an end. By default it has no limit. */
export interface WaitOptions {
  /** Gives up with `StillRunning` after this time. That cancels nothing. */
  timeout?: Duration;
  /** Gives up when it aborts. The execution goes on. */
  signal?: AbortSignal;
}

/** The options of `approve` and `reject`. */
export interface VoteOptions {
  /** The person who votes. */
  by?: string;
  /** The time for which the execution may take to begin its wait. The default is 10 s. */
  timeout?: Duration;
}

/** The longest request of a wait. Proxies and `fetch` give up on longer ones. */
const WAIT_MS = 25_000;

export const ENDED = ["completed", "failed", "cancelled", "expired", "skipped"];

/** The handle of an execution. Keep its `id` to get another from `client.execution`, in any process. */
export class Execution<Out = unknown> {
  readonly #link: Link;
  readonly #output?: Schema<Out>;
  readonly #args: { execution_id: string };
  /** If this execution was found by its key, the ids of unfinished executions that had the same key before it. */
  readonly #earlier: readonly string[];

  constructor(
    link: Link,
    readonly id: string,
    output?: Schema<Out>,
    /** True if the submit has created nothing, because its key names this execution. */
    readonly duplicate = false,
    /** Where a duplicate departs from this execution: `payload`, `lane`, `policy`, or after its removal `unknown`. */
    readonly differs: readonly string[] = [],
    earlier: readonly string[] = [],
  ) {
    this.#earlier = earlier;
    this.#link = link;
    this.#output = output;
    this.#args = { execution_id: id };
  }

  get #api(): CodedConnection {
    return this.#link.connection;
  }

  /** Waits for the end, also across a restart of the server, and returns the final state. */
  async wait(options: WaitOptions = {}): Promise<Wire["PublicState"]> {
    return (await this.#wait(options, "end")).state;
  }

  async #wait(options: WaitOptions, request: "end" | "endWithResult"): Promise<End> {
    try {
      return await this.#repeat(options, request);
    } catch (error) {
      if (error instanceof StillRunning) error.execution = this;
      throw error;
    }
  }

  /** Long-polls until the execution ends, and retries through outages. */
  async #repeat({ timeout, signal }: WaitOptions, request: "end" | "endWithResult"): Promise<End> {
    const timeoutMs = toMs(timeout, "timeout");
    const until = performance.now() + (timeoutMs ?? Infinity);
    await this.#link.skip?.(this.id, timeoutMs);

    for (let failures = 0; ;) {
      const waitMs = Math.ceil(Math.max(0, Math.min(WAIT_MS, until - performance.now())));
      try {
        const end = await this.#link.results[request](this.id, waitMs, signal);
        if (end) return end;
      } catch (error) {
        // If no call has ever succeeded, the URL may be wrong, so the error is thrown instead of retried.
        const isTemporary = isOverload(error) || (isOutage(error) && this.#api.isProven);
        const leftMs = until - performance.now();
        if (!isTemporary || leftMs <= 0) throw error;
        await pause(Math.min(Math.max(backoffMs(failures++), advisedMs(error)), leftMs), signal);
        continue;
      }

      if (performance.now() >= until) {
        // The explanation only improves the message. The API key may lack the right to read it, so errors are ignored.
        const explaining = this.#api.call("explain_execution", this.#args, { signal: AbortSignal.timeout(2000) });
        const cause = await explaining.then(
          ({ summary, blockers }) => ` (${blockers.map(({ detail }) => detail).join("; ") || summary})`,
          () => "",
        );
        throw new StillRunning(
          `${this.id} did not finish in time${cause}; run \`leasehold explain ${this.id}\` to see why.`,
        );
      }
    }
  }

  /** Waits for the result. Any other end is thrown as `ExecutionFailed`, and an erasure as `ResultErased`. */
  async result(options: WaitOptions = {}): Promise<Out> {
    const { state, stored } = await this.#wait(options, "endWithResult");
    if (state !== "completed") throw await this.#failure(state);
    const bytes = stored ? stored.bytes : await this.#link.results.stored(this.id);
    if (!bytes) await this.#link.results.checkNotErased(this.id, stored?.erasedHeader);
    return decode(bytes && (await this.#api.codec.decode(bytes)), this.#output, "the result");
  }

  /** Reads the category and the reason of an execution that has ended without success. */
  async #failure(state: string): Promise<ExecutionFailed> {
    const status = await this.status();
    let category = state;
    if (state === "failed") {
      // The list begins after the cursor, so this skips all attempts but the last.
      const cursor = status.current_attempt_index > 0 ? String(status.current_attempt_index - 1) : undefined;
      const { attempts } = await this.#api.call("list_attempts", { ...this.#args, cursor });
      category = attempts.at(-1)?.failure_category ?? state;
    }
    // A worker adds this prefix only for a message in a mailbox. Elsewhere it is part of the user's own category.
    if (REJECTED.test(category) && (await this.#api.call("describe_execution", this.#args)).tags["mailbox.address"]) {
      category = category.replace(REJECTED, "");
    }
    const reason = status.failure_reason ?? status.cancellation_reason ?? status.reason ?? "";
    return new ExecutionFailed(this.id, state, category, reason);
  }

  /** Returns its state, its progress and the reason why it waits or has ended. */
  status(): Promise<Wire["ReadExecutionInfoAnswer"]> {
    return this.#api.call("read_execution_info", this.#args);
  }

  /** Returns all that keeps it from running. */
  explain(): Promise<Wire["Explanation"]> {
    return this.#api.call("explain_execution", this.#args);
  }

  /** Returns the entries of its journal, without the markers that workers store before a fallback. */
  async steps(): Promise<Wire["StepEntry"][]> {
    const pages = [];
    for (let after: number | null | undefined = 0; typeof after === "number";) {
      const page: Wire["StepPage"] = await this.#api.call("list_steps", { ...this.#args, after });
      pages.push(page.items);
      after = page.next;
    }
    return pages.flat().filter(({ name }) => !name?.startsWith(FALLBACK));
  }

  /** Yields the frames of all attempts as they are written, and then the end. */
  follow(options: FollowOptions = {}): AsyncGenerator<FollowItem> {
    const open = (query: string) => {
      const path = `/v1/executions/${segment(this.id, "id")}/follow${query}`;
      return this.#api.send({ method: "GET", path, signal: options.signal }, (reply) => reply);
    };
    return this.#api.followed(follow({ open, isProven: () => this.#api.isProven }, this.id, options));
  }

  /** Returns a token with which a browser follows this execution and no other. It lasts 15 minutes by default. */
  async readToken({ ttl }: { ttl?: Duration } = {}): Promise<Wire["ReadTokenAnswer"] & { id: string }> {
    const args = { ...this.#args, ttl_ms: toMs(ttl, "ttl") };
    return { id: this.id, ...(await this.#api.call("issue_read_token", args, { repeatable: true })) };
  }

  /** Sends a message for `steps.receive`. It may arrive before the handler asks for it. */
  async send(topic: string, value: unknown = null, options: { idempotencyKey?: string } = {}): Promise<void> {
    const encoded = encode(value, "the message");
    const content = typeof encoded === "object" ? { value_base64: toBase64(encoded) } : { value };
    const idempotency_key = options.idempotencyKey ?? crypto.randomUUID();
    await this.#api.call("send_message", { ...this.#args, topic, ...content, idempotency_key }, { repeatable: true });
  }

  /** Votes for a wait. `key` is the step's name, or in a quorum the approver's. */
  approve(key: string, options?: VoteOptions): Promise<void> {
    return this.#vote(key, "approved", options);
  }

  /** Votes against a wait. */
  reject(key: string, options?: VoteOptions): Promise<void> {
    return this.#vote(key, "rejected", options);
  }

  /** Waits up to `timeout` for the execution to open the waitpoint `key`, and then sends the vote. */
  async #vote(key: string, signal_name: string, { by, timeout = { seconds: 10 } }: VoteOptions = {}): Promise<void> {
    const until = performance.now() + toMs(timeout, "timeout");
    await this.#checkEarlier(key);
    let waitpoint_id = await this.#waitpoint(key);
    for (let looks = 0; !waitpoint_id && performance.now() < until; looks++) {
      if (ENDED.includes(await this.#api.call("read_execution_state", this.#args))) break;
      await pause(backoffMs(looks, 500));
      waitpoint_id = await this.#waitpoint(key);
    }
    await this.#checkEarlier(key);
    // A retry is safe only with the waitpoint's id. If none was found, the key is sent, so that the server explains
    // why.
    const target = waitpoint_id ? { waitpoint_id } : { waitpoint_key: key };
    const idempotency_key = by || crypto.randomUUID(); // A person may repeat a vote, also after the wait has ended.
    const vote = { ...this.#args, ...target, signal_name, source_identity: by, idempotency_key };
    await this.#api.call("deliver_approval_signal", vote, { repeatable: waitpoint_id !== undefined });
  }

  /** Throws if an earlier execution with the same key waits for this vote too, as it may be the intended target. */
  async #checkEarlier(key: string): Promise<void> {
    for (const id of this.#earlier) {
      const waitpoint = await this.#waitpoint(key, id).catch((error: unknown) => {
        if (!isRefused(error, "execution_not_found")) throw error;
      });
      if (!waitpoint) continue;
      const fault = `The earlier execution ${id} with this key is also waiting at ${JSON.stringify(key)}`;
      throw new Refused(`${fault}; look up the execution by id to vote.`, "invalid_input", 400);
    }
  }

  /** Returns the id of the execution's active waitpoint with this key, if there is one. */
  async #waitpoint(key: string, execution_id = this.id): Promise<string | undefined> {
    for (let after: string | undefined; ;) {
      const page = await this.#api.call("list_pending_waitpoints", { execution_id, after });
      const found = page.waitpoints.find((point) => point.waitpoint_key === key && point.state === "active");
      if (found || !page.next_cursor) return found?.waitpoint_id;
      after = page.next_cursor;
    }
  }

  /** Ends it, cancels its children and starts its undos. */
  async cancel(reason?: string): Promise<void> {
    await this.#api.call("cancel_execution", { ...this.#args, reason });
  }

  /** Ends its delay, its backoff or its next sleep now. */
  async promote(): Promise<void> {
    await this.#api.call("promote_delayed", { ...this.#args, now: true });
  }

  /**
   * Runs an ended execution again: its failed steps, or all from the step or scope `from` on.
   * With `keepSteps`, a message keeps its finished steps although its actor's state has changed since.
   *
   * A replay that could build on reversed work, such as shipping a refunded order, is refused with the code
   * `unsafe_replay` unless you pass `force`. With `ifReplays`, it is refused with `replayed_since` unless the execution
   * has been replayed exactly that many times.
   */
  async replay(
    options: { from?: string; keepSteps?: boolean; force?: boolean; ifReplays?: number } = {},
  ): Promise<void> {
    const { from, keepSteps, force, ifReplays } = options;
    if (keepSteps && from !== undefined) throw new TypeError("from and keepSteps cannot be combined; pass only one");
    const args = { ...this.#args, force, if_replays: ifReplays };
    const { warnings } = keepSteps
      ? await this.#api.call("replay_keeping_steps", args)
      : from === undefined
        ? (await this.#api.call("replay_execution", args)).Replayed
        : await this.#api.call("replay_steps", { ...args, from: firstSeq(await this.steps(), from) });
    for (const warning of warnings ?? []) this.#link.logger.warn(`[${this.id}] ${warning}`);
  }
}

/**
 * Returns the journal position from which a replay must start to repeat the step or scope `wanted`.
 *
 * That is the first matching entry that no `forget` entry has discarded. If an earlier replay has discarded them all,
 * it is the first of those that were discarded last.
 */
function firstSeq(entries: Wire["StepEntry"][], wanted: string): number {
  const kept = new Map<string, number>();
  // Tries that were retried do not count, because the steps that finished between them do not depend on this one.
  const retried = new Set<string>();
  let forgotten: number | undefined;
  for (const { kind, name, names, from, seq, undoes, wake_at } of entries) {
    if (kind === "forget") {
      const gone = [...kept].filter(([name, seq]) => names?.includes(name) || seq >= (from ?? Infinity));
      for (const [name] of gone) kept.delete(name);
      forgotten = gone[0]?.[1] ?? forgotten;
    } else if (name && !undoes && kind !== "ended" && `${name}/`.startsWith(`${wanted}/`)) {
      if (retried.delete(name)) kept.delete(name);
      if (kept.has(name)) continue;
      kept.set(name, seq);
      if (kind === "error" && typeof wake_at === "number") retried.add(name);
    }
  }
  const first = kept.values().next().value ?? forgotten;
  if (first === undefined)
    throw new TypeError(`The execution has no step ${JSON.stringify(wanted)}; steps() lists its steps`);
  return first;
}
