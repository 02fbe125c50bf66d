// Defines `ctx`, through which a handler learns about its execution, notices a cancellation, writes to its output
// stream and uses budgets.
import type { Wire } from "../api/types.js";
import { Delay, Permanent } from "../core/errors.js";
import type { Logger } from "../core/log.js";
import { limitId } from "../core/names.js";
import { type Duration, optional, toMs } from "../core/time.js";
import { currentBody, signalOf } from "../steps/body.js";
import type { CancelReason, Lease } from "./lease.js";

/** Whole amounts by dimension, such as `{ tokens: 350 }`. */
export type Amounts = Record<string, number>;

/** Amounts that are set aside. They return when their time or the lease ends, or at the end of `await using`. */
export interface Reservation extends AsyncDisposable {
  /** Replaces them with the amounts that were spent. */
  settle(spent: Amounts): Promise<void>;
}

/** The third argument of a handler, `ctx`: the facts of its execution, its stream and its budgets. */
export class Context {
  readonly #lease: Lease;
  /** The id of the execution. */
  readonly id: string;
  /** The kind of its task, by which a middleware tells handlers apart. */
  readonly kind: string;
  /** The number of the attempt, from 0. */
  readonly attempt: number;
  /** The retries that the execution has used. */
  readonly retryCount: number;
  /** Its labels, as they were at the claim. */
  readonly tags: Readonly<Record<string, string>>;
  /** The group that it was given or has inherited; see `client.cancelAll`. */
  readonly group?: string;

  constructor(lease: Lease) {
    const { task } = (this.#lease = lease);
    this.id = task.id;
    this.kind = task.execution_kind;
    this.attempt = task.attempt_index;
    this.retryCount = task.retry_count;
    this.tags = task.tags;
    this.group = lease.group;
  }

  /**
   * Aborts when the handler should stop. Pass it to `fetch` and the like. In a body it is `step.signal`.
   *
   * Shielded steps get the worker's `grace` period to finish before their signal is aborted.
   */
  get signal(): AbortSignal {
    this.#lease.mayHaveNoticed = true;
    const body = currentBody();
    return body?.state.lease === this.#lease ? signalOf(body) : this.#lease.signal;
  }

  /** Why the signal has aborted. */
  get reason(): CancelReason | undefined {
    return this.signal.aborted ? (this.#lease.reason ?? "timeout") : undefined;
  }

  /** The worker's logger, with the kind, the id and the attempt before each message. */
  get log(): Logger {
    return this.#lease.log;
  }

  /** Calls `hook` when this run ends in any way, also by a park, which no `finally` sees. The newest hook goes first. */
  readonly onRunEnd = (hook: () => unknown): void => {
    if (typeof hook !== "function") throw new TypeError("onRunEnd takes a function");
    this.#lease.onRunEnd(hook);
  };

  /**
   * Appends text, bytes or JSON to the stream that `follow` reads. It resolves once the frame is buffered.
   * A result is stored after its frames, and a failed append fails it, so a callback need not await this.
   *
   * It buffers up to 256 frames.
   */
  readonly emit = (data: unknown, options?: { mode?: Wire["StreamMode"] }): Promise<void> => {
    return optional(this.#show(this.#lease.frames.add(data, options?.mode)));
  };

  /** Shows how far the attempt is, from 0 to 100. */
  readonly progress = async (percent: number, message?: string): Promise<void> => {
    const args = { handle: this.#lease.task.handle, percent: Math.round(percent), message };
    await this.#show(this.#lease.call("progress", args));
  };

  /**
   * Counts amounts against a budget. A breach of a hard limit throws a `Permanent` of the category `budget_exceeded`.
   * Each call counts, unless the budget has counted its `key` within a day. Pass `step.idempotencyKey()`
   * for a charge that a repeated body does not cause again.
   */
  readonly spend = async (budget: string, amounts: Amounts, options?: { key?: string }): Promise<void> => {
    const usage = { ...usageOf(budget, options?.key), handle: this.#lease.task.handle, dimensions: amounts };
    judge(this.#lease, budget, await hold(this.#lease, this.#lease.call("report_usage", usage)));
  };

  /** Sets amounts aside. It throws a `Delay` if others have reserved the rest, or the budget is stopped or missing. */
  readonly reserve = (budget: string, amounts: Amounts, options?: { ttl?: Duration }): Promise<Reservation> => {
    return reserve(this.#lease, budget, amounts, options?.ttl);
  };

  /**
   * Awaits a call that sends output. A cancelled execution refuses output, but that error must not cut short a body
   * that may still finish, such as one with an undo.
   */
  async #show(call: Promise<unknown>): Promise<void> {
    try {
      await hold(this.#lease, call);
    } catch (error) {
      if (!this.#lease.hasEnded || this.signal.aborted) throw error;
    }
  }
}

/** Keeps the run from parking until a call has returned, because a park would abandon its caller. */
const hold = <T>(lease: Lease, call: Promise<T>): Promise<T> => lease.parking?.hold(call) ?? call;

function usageOf(budget: string, key: string = crypto.randomUUID()) {
  return { budget_id: limitId(budget, "budget"), idempotency_key: key };
}

/** Implements `ctx.reserve`. The result also has `settlePaid`, for the model calls of agents. */
export async function reserve(lease: Lease, budget: string, amounts: Amounts, ttl?: Duration) {
  const usage = usageOf(budget);
  const { handle } = lease.task;
  const ttl_ms = toMs(ttl, "ttl");
  const answer = await hold(lease, lease.call("reserve_budget", { ...usage, handle, dimensions: amounts, ttl_ms }));
  judge(lease, budget, answer);
  let isSettled = false;
  const settle = async (dimensions: Amounts) => {
    isSettled = true;
    judge(lease, budget, await hold(lease, lease.call("settle_budget", { ...usage, handle, dimensions })));
  };
  /** Settles without the lease, so that a breach cannot end the run before it has stored what it has paid for. */
  const settlePaid = async (dimensions: Amounts) => {
    isSettled = true;
    await lease.repeat(() => lease.host.connection.call("settle_budget", { ...usage, dimensions }));
  };
  return {
    settle,
    settlePaid,
    [Symbol.asyncDispose]: async () => (isSettled || lease.isLost || lease.hasLapsed ? undefined : settle({})),
  };
}

/** Logs the server's warnings with the budget's name in place of its id, and throws if a hard limit is breached. */
function judge(lease: Lease, budget: string, answer: Wire["UsageAnswer"]): void {
  for (const text of answer.warnings ?? []) lease.host.warnOnce(text.replace(limitId(budget, "budget"), () => budget));
  if (answer.retry_at) throw new Delay(new Date(answer.retry_at));
  if (answer.outcome !== "hard_breach") return;
  throw new Permanent(`budget ${budget} is out of ${answer.dimension}`, { category: "budget_exceeded" });
}
