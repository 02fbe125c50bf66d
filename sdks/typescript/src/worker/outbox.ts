// Sends a worker's reports, writes of steps and busy polls. Those that are ready together share `/v1/batch`.
import { Batcher, type Item } from "../api/batch.js";
import { type Connection, refusal, route, textOf } from "../api/connection.js";
import type { Reply } from "../api/transport.js";
import type { Wire } from "../api/types.js";

export interface Outgoing extends Item {
  operation: "complete" | "finish_messages" | "fail" | "write_steps" | "renew" | "poll_tasks";
  /** The execution, or for a poll the worker. */
  id: string;
}

export type Outbox = Batcher<Outgoing, unknown>;

export function outbox(connection: Connection): Outbox {
  return new Batcher({
    one({ item: { operation, id }, body }) {
      const isPoll = operation === "poll_tasks";
      const call = route(operation, isPoll ? { worker_id: id } : { execution_id: id });
      return connection.send({ ...call, body, repeatable: !isPoll }, withValueTexts);
    },
    async many(calls) {
      const items = calls.map(({ item: { operation, id }, body }) => {
        const content = operation === "poll_tasks" ? `{"worker_id":${JSON.stringify(id)},"request":${body}}` : body;
        return `{"${operation}":${content}}`;
      });
      const repeatable = calls.every((call) => call.item.operation !== "poll_tasks");
      const call = { ...route("batch", {}), body: `{"items":[${items.join()}]}`, repeatable };
      const answer = await connection.send(call, withValueTexts<Wire["BatchAnswer"]>);
      const url = connection.settings.urls.join();
      return answer.items.map((item) => (item.outcome === "refused" ? refusal(url, item.answer) : item.answer));
    },
  });
}

/**
 * Reads an answer, but keeps an entry's `value` and an actor's `stored` and `followers` as their text.
 * Parsing would alter large numbers, and bytes that look like JSON.
 */
export async function withValueTexts<T>(reply: Reply): Promise<T> {
  const [text, key] = [await textOf(reply), /(?<!\\)"(?:value|stored|followers)":/g];
  let [quoted, done] = ["", 0];
  while (key.test(text)) {
    const at = key.lastIndex;
    const end = endOfValue(text, at);
    quoted += text.slice(done, at) + JSON.stringify(text.slice(at, end));
    done = key.lastIndex = end;
  }
  return JSON.parse(quoted + text.slice(done)) as T;
}

function endOfValue(json: string, at: number): number {
  for (let depth = 0; at < json.length; at++) {
    const char = json[at];
    if (char === '"') {
      for (at++; at < json.length && json[at] !== '"'; at++) if (json[at] === "\\") at++;
    } else if (char === "{" || char === "[") depth++;
    else if (depth === 0 && (char === "," || char === "}")) break;
    else if (char === "}" || char === "]") depth--;
  }
  return at;
}
