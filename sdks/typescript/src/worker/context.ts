// What a handler knows of its task, and what it may do beside steps.
import type { Wire } from "../api/types.js";
import { Delay, Permanent } from "../core/errors.js";
import type { Logger } from "../core/log.js";
import { type Duration, optional, toMs } from "../core/time.js";
import { currentBody } from "../steps/site.js";
import { signalOf } from "../steps/state.js";
import type { CancelReason, Lease } from "./lease.js";

/** Whole amounts by dimension, such as `{ tokens: 350 }`. */
export type Amounts = Record<string, number>;

/** Amounts that are set aside. They return when their time or the lease ends, or at the end of `await using`. */
export interface Reservation extends AsyncDisposable {
  /** Replaces them with the amounts that were spent. */
  settle(spent: Amounts): Promise<void>;
}

export class Context {
  readonly #lease: Lease;
  /** The id of the execution. */
  readonly id: string;
  readonly kind: string;
  /** The number of the attempt, from 0. */
  readonly attempt: number;
  /** The retries that the execution has used. */
  readonly retryCount: number;
  readonly tags: Readonly<Record<string, string>>;

  constructor(lease: Lease) {
    const { task } = (this.#lease = lease);
    this.id = task.id;
    this.kind = task.execution_kind;
    this.attempt = task.attempt_index;
    this.retryCount = task.retry_count;
    this.tags = task.tags;
  }

  /** Aborts when the handler should stop. Pass it to `fetch` and the like. In a body it is `step.signal`. */
  get signal(): AbortSignal {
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
   */
  readonly emit = (data: unknown, options?: { mode?: Wire["StreamMode"] }): Promise<void> => {
    return optional(this.#show(this.#lease.frames.add(data, options?.mode)));
  };

  /** Shows how far the attempt is, from 0 to 100. */
  readonly progress = async (percent: number, message?: string): Promise<void> => {
    const args = { handle: this.#lease.task.handle, percent: Math.round(percent), message };
    await this.#show(this.#lease.call("progress", args));
  };

  /** Counts amounts against a budget. A breach of a hard limit throws a `Permanent` of the category `budget_exceeded`. */
  readonly spend = async (budget: string, amounts: Amounts): Promise<void> => {
    judge(budget, await this.#hold(this.#lease.call("report_usage", { ...this.#usage(budget), dimensions: amounts })));
  };

  /** Sets amounts aside. If it lacks only room that others have reserved, it throws a `Delay`. */
  readonly reserve = async (budget: string, amounts: Amounts, options?: { ttl?: Duration }): Promise<Reservation> => {
    const [usage, ttl_ms] = [this.#usage(budget), toMs(options?.ttl, "ttl")];
    const answer = await this.#hold(this.#lease.call("reserve_budget", { ...usage, dimensions: amounts, ttl_ms }));
    if (answer.retry_at) throw new Delay(new Date(answer.retry_at));
    judge(budget, answer);
    let isSettled = false;
    const settle = async (dimensions: Amounts) => {
      isSettled = true;
      judge(budget, await this.#hold(this.#lease.call("settle_budget", { ...usage, dimensions })));
    };
    return { settle, [Symbol.asyncDispose]: async () => (isSettled || this.#lease.isLost ? undefined : settle({})) };
  };

  /** Keeps a park from cutting the caller off. */
  #hold<T>(call: Promise<T>): Promise<T> {
    return this.#lease.parking?.hold(call) ?? call;
  }

  /** Awaits output. An ended execution takes none, but that must not cut a shielded body short. */
  async #show(call: Promise<unknown>): Promise<void> {
    try {
      await this.#hold(call);
    } catch (error) {
      if (!this.#lease.hasEnded || this.signal.aborted) throw error;
    }
  }

  #usage(budget_id: string) {
    return { budget_id, handle: this.#lease.task.handle, idempotency_key: crypto.randomUUID() };
  }
}

function judge(budget: string, answer: Wire["UsageAnswer"]): void {
  if (answer.outcome !== "hard_breach") return;
  throw new Permanent(`budget ${budget} is out of ${answer.dimension}`, { category: "budget_exceeded" });
}
