// Limits the requests that a `Batcher` has open at once, so that a burst of calls goes at the server's pace and over
// few connections.
import { OutcomeUnknown, Unreachable } from "../core/errors.js";
import { isBusy } from "./overload.js";

/**
 * The most calls in all open requests. Four full requests keep the SDK, the node and the store busy at the same time.
 */
const ITEMS_MAX = 1024;

/**
 * The most open requests. Submits that arrive one by one make small requests, and each of those needs a connection too.
 */
const REQUESTS_MAX = 8;

/**
 * Returns true for an error that other calls would probably get too. A full mailbox or a moving partition does not
 * count, because other calls may succeed.
 */
export const isServerDown = (result: unknown) =>
  result instanceof Unreachable || result instanceof OutcomeUnknown || isBusy(result);

export class RequestWindow {
  #requests = 0;
  #items = 0;
  /** The number of requests so far in which at least one item has got through to the server. */
  #responses = 0;

  constructor(
    private readonly requestsMax = REQUESTS_MAX,
    private readonly itemsMax = ITEMS_MAX,
  ) {}

  get isFull(): boolean {
    return this.#requests >= this.requestsMax || this.#items >= this.itemsMax;
  }

  /**
   * Counts a request as open. The returned function ends it with the result of each item. If nothing has got through
   * meanwhile, it returns the error for the waiting calls, so that they do not each wait for a timeout of their own.
   */
  open(items: number): (results: unknown[]) => unknown {
    const responsesBefore = this.#responses;
    this.#requests++;
    this.#items += items;
    return (results) => {
      this.#requests--;
      this.#items -= items;
      if (!results.every(isServerDown)) this.#responses++;
      return this.#responses === responsesBefore ? results[0] : undefined;
    };
  }
}
