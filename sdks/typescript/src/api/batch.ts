// Lets calls that are ready together share one request. No timer fills a batch.
import { isDenied, isOutage } from "../core/errors.js";
import { type Deferred, deferred, nextTurn } from "../core/time.js";

const ITEMS_MAX = 256;

/** In characters. At three bytes each, a batch stays below the server's limit. */
const LENGTH_MAX = 400_000;

export interface Item {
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

export class Batcher<T extends Item, Answer> {
  #queue: [T, Deferred<Answer>][] = [];

  constructor(private readonly sender: Sender<T, Answer>) {}

  add(item: T): Promise<Answer> {
    const answer = deferred<Answer>();
    if (this.#queue.push([item, answer]) === 1) void nextTurn().then(() => this.#flush());
    return answer.promise;
  }

  #flush(): void {
    let [batch, length] = [[] as (Ready<T> & Deferred<Answer>)[], 0];
    for (const [item, answer] of this.#queue.splice(0)) {
      const body = item.body();
      if (batch.length === ITEMS_MAX || (batch.length > 0 && length + body.length > LENGTH_MAX)) {
        void this.#send(batch);
        [batch, length] = [[], 0];
      }
      batch.push({ item, body, ...answer });
      length += body.length;
    }
    void this.#send(batch);
  }

  async #send(calls: (Ready<T> & Deferred<Answer>)[]): Promise<void> {
    try {
      if (calls.length > 1) {
        const answers = await this.sender.many(calls);
        return calls.forEach((call, at) =>
          (answers[at] instanceof Error ? call.reject : call.resolve)(answers[at] as Answer),
        );
      }
    } catch (error) {
      if (isOutage(error) || isDenied(error)) return calls.forEach((call) => call.reject(error));
      // One malformed call has the whole batch refused. Sent alone, it fails alone.
    }
    for (const call of calls) this.sender.one(call).then(call.resolve, call.reject);
  }
}
