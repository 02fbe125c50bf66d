// Combines calls that are made at the same time into one request, which is far cheaper than a request for each. There
// is no batching timer: a batch has the calls of one turn of the event loop.
//
// Calls with the same key, such as the messages to one mailbox, must still reach the server in order. `Batcher` sends
// them one request at a time, and a `Line` fails the later ones once an earlier one has failed.
import { isDenied, isOutage, OutcomeUnknown, Unreachable } from "../core/errors.js";
import { type Deferred, deferred, nextTurn } from "../core/time.js";
import type { RequestWindow } from "./window.js";

const ITEMS_MAX = 256;

/** The most characters in a batch. Even at three bytes each, it stays below the server's limit on request size. */
const LENGTH_MAX = 400_000;

/**
 * Returns the error for a call that was queued behind a failed one. It was never sent, so its outcome is not unknown.
 */
export function unsent(error: unknown): Error {
  return error instanceof OutcomeUnknown
    ? new Unreachable("This request was not sent, because the outcome of an earlier request is unknown.", {
        cause: error,
      })
    : (error as Error);
}

/**
 * The unfinished calls to one mailbox. If one fails temporarily, for example because the mailbox is full, the calls
 * behind it fail too. They would otherwise overtake it when its caller retries.
 */
export class Line {
  /** Set once the line is broken. Its remaining calls fail with this error. */
  error?: Error;
  /** The number of unfinished calls. */
  open = 0;

  /** Breaks the line if the error is temporary. A call that is rejected for good has no order to keep. */
  note(error: unknown): void {
    if (isOutage(error)) this.error ??= unsent(error);
  }
}

/** The current `Line` of each mailbox that has unfinished calls. */
export class Lines {
  readonly #lines = new Map<string, Line>();

  /** Runs a call in the line of its key. A call that is made after the line has broken starts a new line. */
  async join<T>(key: string, work: (line: Line) => Promise<T>): Promise<T> {
    const found = this.#lines.get(key);
    const line = found && !found.error ? found : new Line();
    this.#lines.set(key, line);
    line.open++;
    try {
      return await work(line);
    } finally {
      if (--line.open === 0 && this.#lines.get(key) === line) this.#lines.delete(key);
    }
  }
}

/** Sends one call, unless its line is broken. */
export async function inLine<T>({ line }: Item, send: () => Promise<T>): Promise<T> {
  if (line?.error) throw line.error;
  try {
    return await send();
  } catch (error) {
    line?.note(error);
    throw error;
  }
}

/** One call that can be sent in a batch. */
export interface Item {
  line?: Line;
  /** Calls with the same key reach the server in their order: only one request at a time holds any of them. */
  key?: string;
  /** A request holds at most one call with this flag. */
  isSingle?: boolean;
  /** The number of items that it takes up in a request, if that is more than one. */
  count?: number;
  /** The number of characters that it adds to a request, apart from `body`. */
  length?: number;
  /** Returns the JSON of the call. It is read when the batch leaves. */
  body(): string;
}

/** A call together with the JSON that its `body` has returned. */
export interface Ready<T> {
  item: T;
  body: string;
}

/** Makes the requests of a `Batcher`, for a single call or for several. */
export interface Sender<T, Answer> {
  one(call: Ready<T>): Promise<Answer>;
  /** Returns an answer or an error for each call. */
  many(calls: Ready<T>[]): Promise<(Answer | Error)[]>;
}

/** Returns a function that starts work once the earlier work of its key has ended. Work without a key starts at once. */
export function serializer(): <T>(key: string | undefined, work: () => Promise<T>) => Promise<T> {
  const last = new Map<string, Promise<unknown>>();
  return (key, work) => {
    if (key === undefined) return work();
    const done = last.get(key)?.then(work, work) ?? work();
    const forget = () => last.get(key) === done && last.delete(key);
    last.set(key, done);
    done.then(forget, forget);
    return done;
  };
}

/** Collects calls, and sends them in batches through a `Sender`. */
export class Batcher<T extends Item, Answer> {
  /** The calls of the current turn of the event loop. */
  #queue: [T, Deferred<Answer>][] = [];
  /** The calls that wait because `window`, the limit on open requests, is reached. */
  #backlog: [T, Deferred<Answer>][] = [];
  /** The keys of the requests under way, each with the later calls that wait for it. */
  readonly #held = new Map<string | undefined, [T, Deferred<Answer>][]>();

  constructor(
    private readonly sender: Sender<T, Answer>,
    private readonly itemsMax = ITEMS_MAX,
    private readonly window?: RequestWindow,
  ) {}

  /** Queues a call, and returns its own answer. The first call in the queue schedules the sending of all. */
  add(item: T): Promise<Answer> {
    const answer = deferred<Answer>();
    if (this.#queue.push([item, answer]) === 1) void this.gather().then(() => this.#flush(this.#queue.splice(0)));
    return answer.promise;
  }

  /** Resolves when the queued calls should leave. */
  protected gather(): Promise<void> {
    return nextTurn();
  }

  /** Cuts calls into batches and sends those. The calls that cannot leave yet go to `#backlog` or `#held`. */
  #flush(calls: [T, Deferred<Answer>][]): void {
    if (this.window?.isFull) return calls.forEach((call) => this.#backlog.push(call));

    let batch: (Ready<T> & Deferred<Answer>)[] = [];
    let length = 0;
    let count = 0;
    for (const [at, [item, answer]] of calls.entries()) {
      if (item.line?.error) {
        answer.reject(item.line.error);
        continue;
      }
      const body = item.body();
      const own = body.length + (item.length ?? 0);
      const ownCount = item.count ?? 1;
      const isSecond = item.isSingle && batch.some((other) => other.item.isSingle);
      if (isSecond || count + ownCount > this.itemsMax || (batch.length > 0 && length + own > LENGTH_MAX)) {
        void this.#sendHolding(batch);
        if (this.window?.isFull) {
          this.#backlog = calls.slice(at);
          return;
        }
        batch = [];
        length = 0;
        count = 0;
      }
      // A request with this key is under way, so the call waits for that request.
      if (this.#held.get(item.key)?.push([item, answer])) continue;
      const reject = (error: unknown) => (item.line?.note(error), answer.reject(error));
      batch.push({ item, body, promise: answer.promise, resolve: answer.resolve, reject });
      length += own;
      count += ownCount;
    }
    if (batch.length > 0) void this.#sendHolding(batch);
  }

  /** Sends one batch, and holds back later calls with the same keys until it has been answered. */
  async #sendHolding(calls: (Ready<T> & Deferred<Answer>)[]): Promise<void> {
    const keys = [...new Set(calls.flatMap(({ item }) => item.key ?? []))];
    for (const key of keys) this.#held.set(key, []);
    const close = this.window?.open(calls.length);
    const results = await this.#send(calls);
    const outage = close?.(results);

    // The held calls are older than those of the same key in the backlog.
    const later = keys.flatMap((key) => this.#held.get(key)!).concat(this.#backlog);
    this.#backlog = [];
    for (const key of keys) this.#held.delete(key);
    if (!outage) return this.#flush(later);

    // The server seems to be down, so the waiting calls fail now instead of each waiting for its own timeout.
    const error = unsent(outage);
    for (const [item, answer] of later) {
      item.line?.note(error);
      answer.reject(error);
    }
  }

  /** Settles the calls. The returned list has the error of each call that has failed. */
  async #send(calls: (Ready<T> & Deferred<Answer>)[]): Promise<unknown[]> {
    const fail = (call: Deferred<Answer>, error: unknown) => {
      call.reject(error);
      return error;
    };
    try {
      if (calls.length > 1) {
        const answers = await this.sender.many(calls);
        return calls.map((call, at) =>
          answers[at] instanceof Error ? fail(call, answers[at]) : call.resolve(answers[at] as Answer),
        );
      }
    } catch (error) {
      if (isOutage(error) || isDenied(error)) return calls.map((call) => fail(call, error));
      // One malformed call has the whole batch refused. Sent alone, it fails alone.
    }
    const inOrder = serializer();
    return Promise.all(
      calls.map((call) =>
        inOrder(call.item.key, () => inLine(call.item, () => this.sender.one(call))).then(call.resolve, (error) =>
          fail(call, error),
        ),
      ),
    );
  }
}
