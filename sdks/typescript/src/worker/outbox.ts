// Sends a worker's results, failures, journal writes and polls. Those that are ready together share a request, which is
// far cheaper than one each.
//
// It prefers `/v1/exchange`, a compact binary route for results and polls. If the server lacks it, it falls back to
// `/v1/batch` and to each operation's own route.
import { Batcher, type Item, type Ready } from "../api/batch.js";
import { type CallOptions, type Connection, refusal, route, textOf } from "../api/connection.js";
import { Feature } from "../api/feature.js";
import type { Reply } from "../api/transport.js";
import { withValue } from "../core/codec.js";
import { isOutage, isRefused, OutcomeUnknown } from "../core/errors.js";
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
  /** Tracks whether the server has `/v1/exchange`. */
  readonly #exchanges = new Feature();
  /**
   * True once `/v1/exchange` has worked. From then on, a lost response no longer suggests that the route is missing.
   */
  #hasExchanged = false;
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
    const answers = await this.#exchange([call], options);
    if (answers) return answers[0]!.answer;
    const { operation, id, prefetch } = call.item;
    if (prefetch) {
      // A poll's own route has no member for it.
      const answer = this.#answerOf((await this.#batch([call], options))[0]!);
      if (answer instanceof Error) throw answer;
      return answer;
    }
    const own = route(operation, isPoll(call) ? { worker_id: id } : { execution_id: id });
    return this.connection.send({ ...own, ...options, body: bodyOf(call), repeatable: !isPoll(call) }, withValueTexts);
  }

  async #many(calls: Ready<Outgoing>[]): Promise<unknown[]> {
    const options = { beforeRetry: () => !calls.map(({ item }) => item.beforeRetry?.()).includes(false) };
    const answers = (await this.#exchange(calls, options)) ?? (await this.#batch(calls, options));
    return answers.map((item) => this.#answerOf(item));
  }

  #answerOf(item: Answered): unknown {
    return item.outcome === "refused" ? refusal(this.connection.settings.urls.join(), item.answer) : item.answer;
  }

  async #batch(calls: Ready<Outgoing>[], options?: CallOptions): Promise<Answered[]> {
    const call = {
      ...options,
      ...route("batch", {}),
      body: `{"items":[${calls.map(itemOf).join()}]}`,
      repeatable: !calls.some(isPoll),
    };
    return (await this.connection.send(call, withValueTexts<{ items: Answered[] }>)).items;
  }

  /** Returns none if the calls must take the older routes. */
  async #exchange(calls: Ready<Outgoing>[], options?: CallOptions): Promise<Answered[] | undefined> {
    const completions = calls.flatMap(({ item }) => item.completion ?? []);
    const polls = calls.some(isPoll);
    if (!this.#exchanges.isUsable || (completions.length === 0 && !polls)) return undefined;
    const bytes = pack(completions, calls.filter(({ item }) => !item.completion).map(itemOf));
    const call = { method: "POST", path: "/v1/exchange", bytes, isOptional: true, repeatable: !polls, ...options };
    try {
      const answers = await this.connection.send(call, (reply) => unpack(reply, parseWithValueTexts));
      this.#hasExchanged = true;
      // The response lists the completions first. This restores the order of the calls.
      let first = 0;
      let other = completions.length;
      return calls.map(({ item }) => answers[item.completion ? first++ : other++]!);
    } catch (error) {
      const lacksRoute = !isOutage(error) && isRefused(error, "route_not_found", "foreign");
      // A proxy may also answer an unknown route with 5xx, or hang up.
      if (lacksRoute || (error instanceof OutcomeUnknown && !this.#hasExchanged)) this.#exchanges.noteLack();
      if (lacksRoute) return undefined;
      throw error;
    }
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
