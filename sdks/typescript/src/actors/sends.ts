// Sends a client's messages to durable actors, in few requests and in the order of the calls.
//
// There are two levels of batching. The messages to one actor key form a *turn*, and each key has only one turn under
// way, which keeps its order. The turns of different keys of the same kind of actor then share a request.
import { Batcher, type Item, type Line, Lines, type Ready } from "../api/batch.js";
import { type Connection, jsonOf, refusal, route, UNKNOWN_OUTCOMES } from "../api/connection.js";
import { isBusy, isOverload, sendBatch } from "../api/overload.js";
import type { TicketHolder } from "../api/tickets.js";
import type { Answer, Wire } from "../api/types.js";
import { blameOldServer } from "../api/version.js";
import { isServerDown, RequestWindow } from "../api/window.js";
import { withValue } from "../core/codec.js";
import { isOutage, isRefused, OutcomeUnknown, Refused } from "../core/errors.js";

const ITEMS_MAX = 128;

/** More than for submits, because each request may wait for results. */
const REQUESTS_MAX = 32;

/** The time for which a request waits for results. A slow ask must not hold later sends back. */
const WAIT_MS = 100;

export type Sent = Wire["SentMessage"];

interface Send extends Item {
  /** The time for which its sender waits for the result. */
  waitMs: number;
}

/** The sends of one key that leave together. */
interface Turn extends Item {
  actorKey: string;
  items: string[];
  waitMs: number;
  /** True once a request with it has had an unknown outcome. */
  mayBeStored?: boolean;
}

type Answers = (Sent | Error)[];

/**
 * Selects the requests that a turn may share. Tells do not travel with asks, so that no slow ask delays them. `alone`
 * gives a turn a request of its own.
 */
type Way = "tells" | "asks" | "alone";

/** After an unknown outcome, a temporary refusal no longer proves that a message is not stored. */
function reported<T>(turn: Turn, answer: T): T | OutcomeUnknown {
  if (!turn.mayBeStored || !isOutage(answer) || answer instanceof OutcomeUnknown) return answer;
  return new OutcomeUnknown(`${(answer as Error).message} An earlier try may have taken effect.`, { cause: answer });
}

/** Returns one error for a turn of which nothing got through, so that the window notices the outage. */
const outcomeOf = (answers: Answers) => (answers.every(isServerDown) ? (answers[0] as Error) : answers);

export class Sends {
  readonly #lines = new Lines();
  /** The batcher that forms the turns of each key. */
  readonly #ofKeys = new WeakMap<Line, Batcher<Send, Sent>>();
  /**
   * The batcher of turns for each actor name and `Way`. It answers `undefined` for a turn that must be sent again
   * alone.
   */
  readonly #ofActors = new Map<string, Batcher<Turn, Answers | undefined>>();

  constructor(
    private readonly connection: Connection,
    private readonly tickets: TicketHolder,
    private readonly namespace?: string,
  ) {}

  /** Sends an item behind this client's earlier ones to the same actor. */
  post(name: string, actorKey: string, body: string, waitMs: number): Promise<Sent> {
    const key = `${name}/${actorKey}`;
    const send = (line: Line) => {
      if (!this.#ofKeys.has(line)) this.#ofKeys.set(line, this.#batcherOfKey(name, actorKey));
      return this.#ofKeys.get(line)!.add({ key, line, waitMs, body: () => body });
    };
    return this.tickets.inOrder(key, () => this.#lines.join(key, send));
  }

  #batcherOfKey(name: string, actorKey: string): Batcher<Send, Sent> {
    const many = async (sends: Ready<Send>[]) => {
      const items = sends.map(({ body }) => body);
      const waitMs = Math.min(WAIT_MS, Math.max(...sends.map(({ item }) => item.waitMs)));
      const turn: Turn = { actorKey, items, waitMs, count: items.length, body: () => items.join() };
      try {
        return (await this.#deliver(name, turn)).map((answer) => reported(turn, answer));
      } catch (error) {
        throw reported(turn, error);
      }
    };
    const one = async (send: Ready<Send>) => {
      const [answer] = await many([send]);
      if (answer instanceof Error) throw answer;
      return answer!;
    };
    return new Batcher<Send, Sent>({ one, many }, ITEMS_MAX);
  }

  /** Sends a turn with those of other keys if possible, and otherwise alone. */
  async #deliver(name: string, turn: Turn): Promise<Answers> {
    const shared = await this.#batcherOfActor(name, turn.waitMs > 0 ? "asks" : "tells").add(turn);
    if (shared) return shared;

    turn.isSingle = true;
    return (await this.#batcherOfActor(name, "alone").add(turn))!;
  }

  #batcherOfActor(name: string, way: Way): Batcher<Turn, Answers | undefined> {
    const id = `${name}/${way}`;
    if (!this.#ofActors.has(id)) {
      const many = (turns: Ready<Turn>[]) =>
        this.#share(
          name,
          turns.map(({ item }) => item),
        );
      const one = async ({ item }: Ready<Turn>) => {
        const outcome = outcomeOf(await this.#request(name, [item]));
        if (outcome instanceof Error) throw outcome;
        return outcome;
      };
      const window = new RequestWindow(REQUESTS_MAX, Infinity);
      this.#ofActors.set(id, new Batcher<Turn, Answers | undefined>({ one, many }, ITEMS_MAX, window));
    }
    return this.#ofActors.get(id)!;
  }

  /**
   * Sends several turns in one request. A failure may concern only one key, so the turns are then sent again alone.
   * Their idempotency keys make that safe.
   */
  async #share(name: string, turns: Turn[]): Promise<(Answers | Error | undefined)[]> {
    let answers: Answers;
    try {
      answers = await this.#request(name, turns);
    } catch (error) {
      if (error instanceof OutcomeUnknown || isOverload(error)) throw error;
      return turns.map(() => undefined);
    }
    return turns.map((turn) => {
      const own = answers.splice(0, turn.items.length);
      turn.mayBeStored ||= own.some((answer) => isRefused(answer, ...UNKNOWN_OUTCOMES));
      // This key's partition may be moving. If the turn is sent alone, the connection retries until the move is over.
      return own.every((answer) => answer instanceof Refused && isOutage(answer) && !isBusy(answer))
        ? undefined
        : outcomeOf(own);
    });
  }

  /** Sends one request. It is addressed to the first turn's key, and each message to another key names its own. */
  async #request(name: string, turns: Turn[]): Promise<Answers> {
    const { connection, namespace } = this;
    const key = turns[0]!.actorKey;
    const texts = turns.flatMap(({ actorKey, items }) =>
      actorKey === key ? items : items.map((item) => `{"key":${JSON.stringify(actorKey)},${item.slice(1)}`),
    );
    const wait_ms = Math.max(...turns.map(({ waitMs }) => waitMs));
    const mayRepeat = () => {
      for (const turn of turns) turn.mayBeStored = true;
      return Promise.resolve(true);
    };
    return sendBatch<string, Sent>(texts, async (some) => {
      const body = withValue({ key, namespace, wait_ms }, `[${some.join()}]`, "items", "");
      const call = { ...route("send_to_actor", { name }), body, repeatable: true, mayRepeat };
      const { items } = await connection.send(call, jsonOf<Answer<"send_to_actor">>);
      const url = connection.settings.urls.join();
      const results = items.map((item) => ("error" in item ? refusal(url, item.error) : item));
      return blameOldServer(connection, results);
    });
  }
}
