// Converts a language model's response between its whole form, its streamed form and its stored form. A step stores the
// whole response, but the provider may deliver a stream, and the Vercel AI SDK may ask for one.
import { toBase64 } from "../core/codec.js";

/** A piece of a response or of its stream. It may have further members, which are kept. */
export interface Part {
  type: string;
  id?: string;
  text?: string;
  delta?: string;
  error?: unknown;
  toolName?: string;
  toolCallId?: string;
  input?: string;
  providerMetadata?: object;
  data?: { data?: Uint8Array | string; url?: URL | string };
}

export interface Response {
  content: Part[];
  usage?: Record<"inputTokens" | "outputTokens", { total?: number }>;
  finishReason?: { unified: string; raw?: string };
  warnings: unknown[];
  request?: unknown;
  response?: { id?: string; modelId?: string; timestamp?: Date };
}

export const tokensOf = ({ usage }: Response) => (usage?.inputTokens.total ?? 0) + (usage?.outputTokens.total ?? 0);

export const textOf = ({ content }: Response) =>
  content.map((part) => (part.type === "text" ? part.text : "")).join("");

/** Joins the parts of a stream. */
export class Joined {
  readonly whole: Response = { content: [], warnings: [] };
  readonly #open = new Map<string, Part>();

  add({ type, ...members }: Part): void {
    const { whole } = this;
    const [, kind, phase] = /^(text|reasoning)-(start|delta|end)$/.exec(type) ?? [];
    if (kind) {
      const { id, delta = "", providerMetadata, ...rest } = members;
      const part = (phase !== "start" && this.#open.get(kind + id)) || { type: kind };
      if (part.text === undefined) whole.content.push(part);
      Object.assign(part, rest, providerMetadata && { providerMetadata }, { text: (part.text ?? "") + delta });
      this.#open.set(kind + id, part);
    } else if (type === "stream-start" || type === "finish") Object.assign(whole, members);
    else if (type === "response-metadata") whole.response = { ...whole.response, ...members };
    else if (!/^(tool-input-|raw$|ping$)/.test(type)) whole.content.push({ type, ...members });
  }
}

/** Turns a whole response into the parts of a stream. */
export function* partsOf({ content, warnings, response, ...finish }: Response): Generator<Part & Partial<Response>> {
  yield { type: "stream-start", warnings };
  yield { type: "response-metadata", ...response };
  for (const [at, part] of content.entries()) {
    const { type, text, ...rest } = part;
    if (type === "text" || type === "reasoning") {
      const id = String(at);
      yield { type: `${type}-start`, id };
      yield { type: `${type}-delta`, id, delta: text };
      yield { type: `${type}-end`, id, ...rest };
      continue;
    }
    if (type === "tool-call") {
      const { toolCallId: id, input: delta, ...call } = rest;
      yield { type: "tool-input-start", id, ...call };
      yield { type: "tool-input-delta", id, delta };
      yield { type: "tool-input-end", id };
    }
    yield part;
  }
  yield { type: "finish", ...finish };
}

/** Leaves out the raw request, which repeats the whole history, and the raw response with its headers. */
export function storable({ request, response: { id, modelId, timestamp } = {}, ...rest }: Response): Response {
  for (const { data } of rest.content) if (data?.data instanceof Uint8Array) data.data = toBase64(data.data);
  return { ...rest, response: { id, modelId, timestamp: timestamp ?? new Date() } };
}

/** Restores the URLs and the date that JSON has turned into strings. */
export function revived(stored: Response): Response {
  for (const { data } of stored.content) if (data?.url) data.url = new URL(data.url);
  if (stored.response?.timestamp) stored.response.timestamp = new Date(stored.response.timestamp);
  return stored;
}
