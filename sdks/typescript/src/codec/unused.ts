// Removes the large values that nothing in the engine names.
import { type Call, type Connection, route, segment, textOf } from "../api/connection.js";
import type { Answer, Operation } from "../api/types.js";
import { type Client, link } from "../client/client.js";
import { isRefused, refuseUnknown } from "../core/errors.js";
import { type Duration, toMs } from "../core/time.js";
import { isName, NAME } from "./envelope.js";

/**
 * Removes the objects of the codec's store that are so old and have no use, and returns their names.
 * It reads all executions, actors and schedules, so it needs an unconfined key with `read` and `payloads`.
 */
export async function removeUnused(
  client: Client,
  { olderThan, dryRun, ...rest }: { olderThan: Duration; dryRun?: boolean },
): Promise<string[]> {
  refuseUnknown(rest, "removeUnused");
  const { connection } = client[link];
  const { store } = connection.codec;
  const before = Date.now() - toMs(olderThan ?? {}, "olderThan");
  if (!store) throw new TypeError("The client's codec has no store");
  const old = async () => {
    const names = [];
    for await (const { name, time } of store.list()) if (time.getTime() <= before && isName(name)) names.push(name);
    return names;
  };
  const unused = new Set(await old());
  // The engine may copy a name to a place that the first pass has left behind.
  for (let pass = 0; pass < 2 && unused.size > 0; pass++) {
    await readEverything(connection, (text) => {
      const hidden = Array.from(
        text.matchAll(/"(?:input_payload|\w+_base64)":"([A-Za-z0-9+/]*)/g),
        ([, data]) => data!,
      );
      const texts = [text, ...hidden.map((data) => atob(data.slice(0, data.length & ~3)))];
      for (const name of texts.join().match(NAME) ?? []) unused.delete(name);
    });
  }
  const names = (await old()).filter((name) => unused.has(name)).sort();
  for (const name of dryRun ? [] : names) await store.delete(name);
  return names;
}

async function readEverything(connection: Connection, see: (text: string) => void): Promise<void> {
  /** The codec leaves an answer alone that is read as text. */
  async function read(call: Call): Promise<string> {
    const text = await connection.send(call, textOf).catch((error: unknown) => {
      const isRemoved = call.operation === "read_execution_context" && isRefused(error, "invalid_input");
      if (!isRemoved && !isRefused(error, "execution_not_found", "result_not_found")) throw error;
      return "{}";
    });
    see(text);
    return text;
  }

  async function* pages<Name extends Operation>(name: Name, args: object, cursor = "cursor") {
    for (let next: unknown; next !== null;) {
      const page = JSON.parse(await read(route(name, { ...args, [cursor]: next }))) as Record<string, unknown>;
      yield page as NonNullable<Answer<Name>>;
      next = page.next ?? page.next_cursor ?? null;
    }
  }

  // Refuses a key without `payloads`, for which other reads would leave the values out.
  await read(route("read_actor", { name: "any", key: "any" }));
  for await (const { items } of pages("list_schedules", {})) {
    for (const { name, namespace } of items) await read(route("get_schedule", { name, namespace }));
  }
  for await (const { items } of pages("list_actors", {})) {
    for (const { name, key, namespace, has_state } of items) {
      if (has_state) await read(route("read_actor", { name, key, namespace }));
    }
  }
  const { partitions } = await connection.call("read_stats", {});
  for (let partition = 0; partition < partitions; partition++) {
    for await (const { executions } of pages("list_executions", { partition })) {
      for (const execution_id of executions) {
        await read(route("read_execution_context", { execution_id }));
        await read({ method: "GET", path: `/v1/executions/${segment(execution_id, "id")}/result`, repeatable: true });
        for await (const page of pages("list_steps", { execution_id }, "after")) void page;
      }
    }
  }
}
