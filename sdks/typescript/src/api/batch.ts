// Lets calls that are ready together share one request. No timer fills a batch.
import { isDenied, isOutage, OutcomeUnknown, Unreachable } from "../core/errors.js";
import { type Deferred, deferred, nextTurn } from "../core/time.js";
import type { RequestWindow } from "./window.js";

const ITEMS_MAX = 256;

/** In characters. At three bytes each, a batch stays below the server's limit. */
const LENGTH_MAX = 400_000;

/** Returns the error for a call that has waited behind a failed one. */
export function unsent(error: unknown): Error {
  return error instanceof OutcomeUnknown
    ? new Unreachable("This request was not sent, because the outcome of an earlier request is unknown.", {
        cause: error,
      })
    : (error as Error);
}

/** The open calls to one mailbox. Once one finds no room or is given up, those behind it must not overtake it. */
export class Line {
  error?: Error;
  open = 0;

  note(error: unknown): void {
    if (isOutage(error)) this.error ??= unsent(error);
  }
}

export class Lines {
  readonly #lines = new Map<string, Line>();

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

export interface Item {
  line?: Line;
  /** Calls with the same key reach the server in their order: only one request at a time holds any of them. */
  key?: string;
  /** A request holds at most one such call. */
  isSingle?: boolean;
  /** The items of a request that it stands for, if that is more than one. */
  count?: number;
  /** The characters that it sends beside its body. */
  length?: number;
  /** Returns the JSON of the call. It is read when the batch leaves. */
  body(): string;
}

export interface Ready<T> {
  item: T;
  body: string;
}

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

export class Batcher<T extends Item, Answer> {
  #queue: [T, Deferred<Answer>][] = [];
  /** The calls that wait for room in the window. It is empty unless the window is full. */
  #backlog: [T, Deferred<Answer>][] = [];
  /** The keys of the requests under way, each with the later calls that wait for it. */
  readonly #held = new Map<string | undefined, [T, Deferred<Answer>][]>();

  constructor(
    private readonly sender: Sender<T, Answer>,
    private readonly itemsMax = ITEMS_MAX,
    private readonly window?: RequestWindow,
  ) {}

  add(item: T): Promise<Answer> {
    const answer = deferred<Answer>();
    if (this.#queue.push([item, answer]) === 1) void this.gather().then(() => this.#flush(this.#queue.splice(0)));
    return answer.promise;
  }

  /** Resolves when the queued calls should leave. */
  protected gather(): Promise<void> {
    return nextTurn();
  }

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
      if (this.#held.get(item.key)?.push([item, answer])) continue;
      const reject = (error: unknown) => (item.line?.note(error), answer.reject(error));
      batch.push({ item, body, promise: answer.promise, resolve: answer.resolve, reject });
      length += own;
      count += ownCount;
    }
    if (batch.length > 0) void this.#sendHolding(batch);
  }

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
