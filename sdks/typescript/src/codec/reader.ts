// Reads all users' values in an engine without decoding them. The tools that count encryption keys, rotate them and
// remove unused objects need the stored form, which names each value's key or object.
import { type Call, type Connection, route, segment, textOf } from "../api/connection.js";
import type { Answer, Operation, Wire } from "../api/types.js";
import { isRefused } from "../core/errors.js";

export type Address = Pick<Wire["MailboxView"], "namespace" | "name" | "key">;

/** Names the holder of a value for people. */
export const placeOf = (kind: string, ...parts: string[]): string => `${kind} ${parts.join("/")}`;

/** Returns responses as raw text. Something that is deleted during the scan reads as `{}`. */
export class Reader {
  private constructor(private readonly connection: Connection) {}

  /**
   * Throws if the API key lacks the scope `payloads`. Other reads would then silently omit the values, so this makes
   * one read that needs the scope. Its actor need not exist.
   */
  static async open(connection: Connection): Promise<Reader> {
    const reader = new Reader(connection);
    await reader.read("read_actor", { name: "any", key: "any" });
    return reader;
  }

  read(name: Operation, args: object): Promise<string> {
    return this.#send(route(name, args));
  }

  /** The codec leaves an answer alone that is read as text. */
  async #send(call: Call): Promise<string> {
    try {
      return (await this.connection.send(call, textOf)) || "{}";
    } catch (error) {
      const isRemoved = call.operation === "read_execution_context" && isRefused(error, "invalid_input");
      if (!isRemoved && !isRefused(error, "execution_not_found", "result_not_found", "suspension_not_found"))
        throw error;
      return "{}";
    }
  }

  /** Yields all pages of a list. `cursor` is the name of the parameter that takes the position. */
  async *#pages<Name extends Operation>(name: Name, args: object, cursor = "cursor") {
    for (let next: unknown; next !== null;) {
      const text = await this.read(name, { ...args, [cursor]: next });
      const page = JSON.parse(text) as Record<string, unknown>;
      yield { text, page: page as Partial<NonNullable<Answer<Name>>> };
      next = page.next ?? page.next_cursor ?? null;
    }
  }

  async *mailboxes(): AsyncGenerator<Wire["MailboxView"]> {
    for await (const { page } of this.#pages("list_actors", {})) yield* page.items!;
  }

  /** Yields each actor that has a state, with the answer of `read_actor`. */
  async *states(): AsyncGenerator<{ place: string; address: Address; answer: string }> {
    for await (const { namespace, name, key, has_state } of this.mailboxes()) {
      if (!has_state) continue;
      const address = { namespace, name, key };
      yield { place: placeOf("state", namespace, name, key), address, answer: await this.read("read_actor", address) };
    }
  }

  /** Yields each schedule with the answer of `get_schedule`. */
  async *schedules(): AsyncGenerator<{ place: string; answer: string }> {
    for await (const { page } of this.#pages("list_schedules", {})) {
      for (const { name, namespace } of page.items!) {
        const answer = await this.read("get_schedule", { name, namespace });
        yield { place: placeOf("schedule", namespace, name), answer };
      }
    }
  }

  async *executions(): AsyncGenerator<string> {
    const { partitions } = await this.connection.call("read_stats", {});
    for (let partition = 0; partition < partitions; partition++) {
      for await (const { page } of this.#pages("list_executions", { partition })) yield* page.ids!;
    }
  }

  /** Yields the payload, the result and the steps of an execution. Each may name an object. */
  async *values(execution_id: string): AsyncGenerator<string> {
    yield this.read("read_execution_context", { execution_id });
    yield this.#send({ method: "GET", path: `/v1/executions/${segment(execution_id, "id")}/result`, repeatable: true });
    for await (const { text } of this.#pages("list_steps", { execution_id }, "after")) yield text;
  }

  /** Yields the reasons, signals and frames of an execution, which never go to a store. */
  async *inlineValues(execution_id: string): AsyncGenerator<string> {
    yield this.read("read_execution_info", { execution_id });
    yield this.read("read_suspension", { execution_id });
    for await (const { text, page } of this.#pages("list_attempts", { execution_id })) {
      yield text;
      for (const { attempt_index } of page.attempts ?? []) yield* this.#frames(execution_id, attempt_index);
    }
  }

  async *#frames(execution_id: string, attempt_index: number): AsyncGenerator<string> {
    for (let after: string | undefined = "0-0"; after;) {
      const text = await this.read("tail_stream", { execution_id, attempt_index, after, limit: 1000 });
      yield text;
      const page = JSON.parse(text) as Wire["StreamFrames"];
      after = page.has_more ? page.frames.at(-1)!.id : undefined;
    }
  }
}
