// Sends a client's messages. Each key has its own order, and the keys of one actor share requests.
import { Batcher, type Item, type Line, Lines, type Ready } from "../api/batch.js";
import { type Connection, jsonOf, refusal, route } from "../api/connection.js";
import { Feature } from "../api/feature.js";
import { isBusy, isOverload, sendBatch } from "../api/overload.js";
import type { Answer, Wire } from "../api/types.js";
import { withValue } from "../core/codec.js";
import { hasFault, isOutage, OutcomeUnknown, Refused } from "../core/errors.js";

const ITEMS_MAX = 128;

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
}

type Answers = (Sent | Error)[];

export class Sends {
  readonly #lines = new Lines();
  readonly #ofKeys = new WeakMap<Line, Batcher<Send, Sent>>();
  /** Each answers with none for a turn that must go alone. */
  readonly #ofActors = new Map<string, Batcher<Turn, Answers | undefined>>();
  readonly #severalKeys = new Feature();

  constructor(
    private readonly connection: Connection,
    private readonly namespace?: string,
  ) {}

  /** Sends an item behind this client's earlier ones to the same actor. */
  post(name: string, actorKey: string, body: string, waitMs: number): Promise<Sent> {
    const key = `${name}/${actorKey}`;
    return this.#lines.join(key, (line) => {
      if (!this.#ofKeys.has(line)) this.#ofKeys.set(line, this.#batcherOfKey(name, actorKey));
      return this.#ofKeys.get(line)!.add({ key, line, waitMs, body: () => body });
    });
  }

  #batcherOfKey(name: string, actorKey: string): Batcher<Send, Sent> {
    const many = async (sends: Ready<Send>[]) => {
      const items = sends.map(({ body }) => body);
      const waitMs = Math.min(WAIT_MS, Math.max(...sends.map(({ item }) => item.waitMs)));
      const turn = { actorKey, items, waitMs, count: items.length, body: () => items.join() };
      const shared = this.#severalKeys.isUsable ? await this.#batcherOfActor(name, waitMs > 0).add(turn) : undefined;
      return shared ?? this.#request(name, [turn]);
    };
    const one = async (send: Ready<Send>) => {
      const [answer] = await many([send]);
      if (answer instanceof Error) throw answer;
      return answer!;
    };
    return new Batcher<Send, Sent>({ one, many }, ITEMS_MAX);
  }

  /** Keys that wait for no result share other requests, so that no slow ask delays them. */
  #batcherOfActor(name: string, waits: boolean): Batcher<Turn, Answers | undefined> {
    const id = `${name}/${waits}`;
    if (!this.#ofActors.has(id)) {
      const many = (turns: Ready<Turn>[]) =>
        this.#share(
          name,
          turns.map(({ item }) => item),
        );
      this.#ofActors.set(id, new Batcher({ one: () => Promise.resolve(undefined), many }, ITEMS_MAX));
    }
    return this.#ofActors.get(id)!;
  }

  /** A failure may be that of one key, so its turns go again alone. Their idempotency keys make that safe. */
  async #share(name: string, turns: Turn[]): Promise<(Answers | undefined)[]> {
    let answers: Answers;
    try {
      answers = await this.#request(name, turns);
    } catch (error) {
      if (error instanceof OutcomeUnknown || isOverload(error)) throw error;
      if (hasFault(error, "unknown_field", "key")) this.#severalKeys.noteLack();
      return turns.map(() => undefined);
    }
    return turns.map(({ items }) => {
      const own = answers.splice(0, items.length);
      // Alone, the request of a key whose partition moves is repeated until that is over.
      return own.every((answer) => answer instanceof Refused && isOutage(answer) && !isBusy(answer)) ? undefined : own;
    });
  }

  async #request(name: string, turns: Turn[]): Promise<Answers> {
    const { connection, namespace } = this;
    const key = turns[0]!.actorKey;
    const texts = turns.flatMap(({ actorKey, items }) =>
      actorKey === key ? items : items.map((item) => `{"key":${JSON.stringify(actorKey)},${item.slice(1)}`),
    );
    const wait_ms = Math.max(...turns.map(({ waitMs }) => waitMs));
    return sendBatch<string, Sent>(texts, async (some) => {
      const body = withValue({ key, namespace, wait_ms }, `[${some.join()}]`, "items", "");
      const call = { ...route("send_to_actor", { name }), body, repeatable: true };
      const { items } = await connection.send(call, jsonOf<Answer<"send_to_actor">>);
      return items.map((item) => ("error" in item ? refusal(connection.settings.urls.join(), item.error) : item));
    });
  }
}
