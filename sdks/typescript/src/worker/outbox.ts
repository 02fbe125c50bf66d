// Sends a worker's results, failures, journal writes and polls. Those that are ready together share a request, which is
// far cheaper than one each.
//
// The route is `/v1/exchange`. Only a single call that is neither a result nor a poll takes its own route, which has
// its own limit on the size of a body: a journal write or an actor's state can be too large for the exchange.
import { Batcher, type Item, type Ready } from "../api/batch.js";
import { type CallOptions, type Connection, refusal, route, textOf } from "../api/connection.js";
import type { Reply } from "../api/transport.js";
import { withValue } from "../core/codec.js";
import { isOutage, isRefused } from "../core/errors.js";
import { nextTurn, within } from "../core/time.js";
import { keepingTexts } from "../core/verbatim.js";
import { type Answered, type Completion, pack, unpack } from "./exchange.js";

/** The longest wait behind an unanswered request, so that a silent connection blocks nothing. */
const GATHER_MAX_MS = 20;

export interface Outgoing extends Item, Pick<CallOptions, "beforeRetry"> {
  operation: "complete" | "finish_messages" | "fail" | "write_steps" | "renew" | "poll_tasks";
  /** The execution, or for a poll the worker. */
  id: string;
  /** Stands for the body of a `complete`. */
  completion?: Completion;
  /** The number of tasks that a poll asks for beyond the free slots. */
  prefetch?: number;
}

const isPoll = ({ item }: Ready<Outgoing>) => item.operation === "poll_tasks";

function bodyOf({ item: { id, completion }, body }: Ready<Outgoing>): string {
  if (!completion) return body;
  return withValue({ execution_id: id, handle: completion.handle }, completion.result, "result", "result_payload");
}

/** Returns a call as an item of a batch. */
export function itemOf(call: Ready<Outgoing>): string {
  const { operation, id, prefetch } = call.item;
  const content = isPoll(call)
    ? withValue({ worker_id: id, prefetch: prefetch || undefined }, call.body, "request", "")
    : bodyOf(call);
  return `{"${operation}":${content}}`;
}

export class Outbox extends Batcher<Outgoing, unknown> {
  /** The end of the latest request that writes steps, while it is unanswered. */
  #writing?: Promise<void>;
  /** Set while the tasks of a poll are starting; see `holdUntil`. */
  #starting?: Promise<void>;

  constructor(private readonly connection: Connection) {
    super({
      one: (call) => this.#track([call], this.#one(call, { beforeRetry: call.item.beforeRetry })),
      many: (calls) => this.#track(calls, this.#many(calls)),
    });
  }

  /** Holds calls back while the tasks of a poll start, so that their reports still share one request. */
  holdUntil(started: Promise<void>): void {
    const starting = started.then(() => {
      if (this.#starting === starting) this.#starting = undefined;
    });
    this.#starting = starting;
  }

  protected override gather(): Promise<void> {
    return this.#starting?.then(() => this.#gatherWrites()) ?? this.#gatherWrites();
  }

  /** Waits for an unanswered write of steps, so that the next steps of its runs join the queued calls. */
  #gatherWrites(): Promise<void> {
    if (!this.#writing) return nextTurn();
    // A run takes one turn from an answer to its next write.
    return within(GATHER_MAX_MS, this.#writing).then(nextTurn).then(nextTurn);
  }

  /** Remembers a request that writes steps as `#writing`, until it is answered. */
  #track<T>(calls: Ready<Outgoing>[], request: Promise<T>): Promise<T> {
    if (calls.some(({ item }) => item.operation === "write_steps")) {
      const end = () => {
        if (this.#writing === writing) this.#writing = undefined;
      };
      const writing = request.then(end, end);
      this.#writing = writing;
    }
    return request;
  }

  /** Sends a call in a request of its own, where a poll may wait. */
  alone(item: Outgoing, options: CallOptions): Promise<unknown> {
    return this.#one({ item, body: item.body() }, options);
  }

  async #one(call: Ready<Outgoing>, options?: CallOptions): Promise<unknown> {
    const { operation, id, completion } = call.item;
    // If the only call of an exchange fails, the whole request fails.
    if (completion || isPoll(call)) {
      const answers = await this.#exchange([call], options).catch((error: unknown) => {
        if (!isRefused(error, "foreign") || isOutage(error)) throw error;
        // One error page of a proxy must neither discard a result nor stop the worker.
        return this.#exchange([call], options);
      });
      return answers[0]!.answer;
    }

    const own = route(operation, { execution_id: id });
    return this.connection.send({ ...own, ...options, body: call.body, repeatable: true }, withValueTexts);
  }

  async #many(calls: Ready<Outgoing>[]): Promise<unknown[]> {
    const options = { beforeRetry: () => !calls.map(({ item }) => item.beforeRetry?.()).includes(false) };
    const answers = await this.#exchange(calls, options);
    return answers.map(({ outcome, answer }) =>
      outcome === "refused" ? refusal(this.connection.settings.urls.join(), answer) : answer,
    );
  }

  async #exchange(calls: Ready<Outgoing>[], options?: CallOptions): Promise<Answered[]> {
    const completions = calls.flatMap(({ item }) => item.completion ?? []);
    const bytes = pack(completions, calls.filter(({ item }) => !item.completion).map(itemOf));
    const call = { method: "POST", path: "/v1/exchange", bytes, repeatable: !calls.some(isPoll), ...options };
    const answers = await this.connection.send(call, (reply) => unpack(reply, parseWithValueTexts));

    // The response lists the completions first. This restores the order of the calls.
    let first = 0;
    let other = completions.length;
    return calls.map(({ item }) => answers[item.completion ? first++ : other++]!);
  }
}

/**
 * Reads an answer, but keeps an entry's `value` and an actor's `stored` and `followers` as their text.
 * Parsing would alter large numbers, and bytes that look like JSON.
 */
export async function withValueTexts<T>(reply: Reply): Promise<T> {
  return parseWithValueTexts(await textOf(reply)) as T;
}

const parseWithValueTexts = keepingTexts("value", "stored", "followers");
