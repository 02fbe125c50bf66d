// Passes all calls of a client through its codec. Requests are encoded and responses decoded.
//
// It also corrects the server's verdict on duplicates. If a submit reuses an idempotency key, the server reports
// whether the payload differs from the first one. But the server sees only encoded bytes and their digests, so it may
// report equal payloads as different. The client then decodes the stored payload, and compares the two itself.
import { type Call, Connection, type ConnectionOptions } from "../api/connection.js";
import { OVERLOAD_MAX_MS } from "../api/overload.js";
import type { Reply } from "../api/transport.js";
import { type FollowItem, frameText } from "../client/follow.js";
import { fromBase64 } from "../core/codec.js";
import { isRefused } from "../core/errors.js";
import { decodeAnswer, encodeRequest, needsEncoding, read as bytesOf } from "./calls.js";
import { canonical, isSame } from "./canonical.js";
import { checked, type Codec, isSet } from "./envelope.js";
import { ownerOf } from "./notes.js";
import { ANSWERS, type Holder, REQUESTS, valuesIn } from "./places.js";

/** The existing execution that has a submit's idempotency key, and the parts in which the submit differs from it. */
interface Duplicate {
  id?: string;
  differs?: string[];
}

/** The response to a single create, or one item of the response to a bulk create. */
interface Created {
  Duplicate?: Duplicate;
  Error?: { code: string; details?: Duplicate };
}

/** The response for one message of `send_to_actor`. */
interface Sent {
  execution_id?: string;
  differs?: string[];
}

export class CodedConnection extends Connection {
  readonly codec: Codec;
  protected override readonly overloadMs = OVERLOAD_MAX_MS;

  constructor(options: ConnectionOptions, codec: Codec | undefined) {
    super(options);
    this.codec = checked(codec);
  }

  override async send<T>(call: Call, read: (reply: Reply) => T | Promise<T>): Promise<T> {
    const { codec } = this;
    const { operation = "", body = "{}", path } = call;
    if (needsEncoding(codec, operation, body)) {
      // The actor's name selects the fields of its state that stay unencrypted.
      const actor = decodeURIComponent(/^\/v1\/actors\/([^/]+)/.exec(path)?.[1] ?? "");
      call = { ...call, body: JSON.stringify(await encodeRequest(codec, ownerOf(this), operation, body, actor)) };
    }
    const sent = super.send(call, read);
    if (isSet(codec) && operation.startsWith("create_execution")) return this.#compared(sent, body);
    const answer = await sent;
    if (isSet(codec) && operation === "send_to_actor") await this.#compareSends(body, answer as { items: Sent[] });
    try {
      return operation in ANSWERS ? await decodeAnswer(codec, answer, ANSWERS[operation]) : answer;
    } catch (error) {
      if (operation !== "send_to_actor") throw error;
      // The messages are already stored, so one result that cannot be decoded must not fail all their senders. Without
      // `public_state`, an ask counts as unfinished, and its caller reads the result in a request of its own.
      for (const item of (answer as { items: Holder[] }).items) delete item.public_state;
      return answer;
    }
  }

  /** Awaits the response to a create or a bulk create, and corrects its verdicts. `body` is the unencoded request. */
  async #compared<T>(sent: Promise<T>, body: string): Promise<T> {
    const args = JSON.parse(body) as { executions?: Holder[] };
    try {
      const answer = await sent;
      for (const [at, item] of ([answer].flat() as Created[]).entries()) {
        await this.#compare(args.executions?.[at] ?? args, item);
      }
      return answer;
    } catch (error) {
      // With `refuseDifferent`, a single create gets the verdict as an error. If that is wrong, it becomes a duplicate.
      const item: Created = isRefused(error, "idempotency_conflict") ? { Error: error } : {};
      await this.#compare(args, item);
      if (!item.Duplicate) throw error;
      return item as T;
    }
  }

  /** Corrects the verdicts on an actor's messages, by changing `items` in place. */
  async #compareSends(body: string, { items }: { items: Sent[] }): Promise<void> {
    if (!items.some(({ differs }) => differs)) return;
    const sends = (JSON.parse(body) as { items: Holder[] }).items;
    for (const [at, item] of items.entries()) {
      const Duplicate = { id: item.execution_id, differs: item.differs };
      await this.#compare(sends[at]!, { Duplicate });
      item.differs = Duplicate.differs;
    }
  }

  /**
   * Removes "payload" from the differences in `item` if the decoded payloads are equal. If nothing else differs, a
   * conflict becomes a plain duplicate. It changes `item` in place.
   *
   * This is needed where the two payloads have no digest in common, for example if the first submit had no codec.
   */
  async #compare(create: Holder, item: Created): Promise<void> {
    const found = item.Error?.code === "idempotency_conflict" ? item.Error.details : item.Duplicate;
    const [payload] = valuesIn(create, REQUESTS.create_execution);
    if (!payload || !found?.differs?.includes("payload")) return;
    // The client's API key may lack the right to read payloads. The server's verdict then stands.
    const [stored] = await Promise.allSettled([this.call("read_execution_context", { execution_id: found.id! })]);
    if (stored.status === "rejected") return;
    if (!isSame(canonical(fromBase64(stored.value.input_payload)), canonical(bytesOf(payload)))) return;
    found.differs = found.differs.filter((part) => part !== "payload");
    if (found.differs.length > 0) return;
    item.Duplicate = found;
    delete item.Error;
  }

  /** Decodes the items of an execution's output stream, which do not pass through `send`'s decoding. */
  async *followed(items: AsyncIterable<FollowItem>): AsyncGenerator<FollowItem> {
    for await (const item of items) {
      await decodeAnswer(this.codec, item, ANSWERS.follow_execution);
      if (item.type === "frame" && item.text) item.text = frameText(item);
      yield item;
    }
  }

  /** Encodes the payload of a submit that is inserted into the inbox table, and so does not pass through `send`. */
  async forInbox<T extends { idempotency_key?: string }>(create: T): Promise<T> {
    // The key is the salt of the encoding. A submit without one gets a random key only for that purpose.
    const { idempotency_key = crypto.randomUUID() } = create;
    const body = JSON.stringify({ ...create, idempotency_key });
    if (!needsEncoding(this.codec, "create_execution", body)) return create;
    const { payload, input_payload } = await encodeRequest(this.codec, ownerOf(this), "create_execution", body);
    return { ...create, payload, input_payload };
  }
}
