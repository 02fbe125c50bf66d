// Makes each call of a language model of the Vercel AI SDK a step. Streamed or not, it stores the whole response.
import { toBase64 } from "../core/codec.js";
import { messageOf, Permanent, Transient } from "../core/errors.js";
import type { Calls } from "./calls.js";

/** A piece of a response or of its stream. It may have further members, which are kept. */
interface Part {
  type: string;
  id?: string;
  text?: string;
  delta?: string;
  error?: unknown;
  providerMetadata?: object;
  data?: { data?: Uint8Array | string; url?: URL | string };
}

interface Response {
  content: Part[];
  usage?: Record<"inputTokens" | "outputTokens", { total?: number }>;
  warnings: unknown[];
  request?: unknown;
  response?: { id?: string; modelId?: string; timestamp?: Date };
}

interface Request {
  abortSignal?: AbortSignal;
  responseFormat?: { type: string };
}

export interface Model {
  specificationVersion: string;
  provider: string;
  modelId: string;
  supportedUrls: unknown;
  doGenerate(request: Request): PromiseLike<Response>;
  doStream(request: Request): PromiseLike<{ stream: ReadableStream<Part> }>;
}

export function durableModel(calls: Calls, model: Model): Model {
  const { specificationVersion, provider, modelId, supportedUrls } = model;
  if (specificationVersion !== "v4") {
    const remedy = "use version 7 of the package ai, and let prepareStep return such a model and no name";
    throw new Permanent(`a durable agent needs a model of specification v4; ${remedy}`, { category: "step_refused" });
  }
  const ask = async (given: Request): Promise<[Response, number]> => {
    const request = { ...given, abortSignal: calls.signal(given.abortSignal) };
    try {
      const streams = calls.streams && request.responseFormat?.type !== "json";
      const whole = await (streams ? gather((await model.doStream(request)).stream, calls) : model.doGenerate(request));
      return [storable(whole), (whole.usage?.inputTokens.total ?? 0) + (whole.usage?.outputTokens.total ?? 0)];
    } catch (cause) {
      const { isRetryable, statusCode } = Object(cause) as { isRetryable?: boolean; statusCode?: number };
      if (isRetryable === undefined && !given.abortSignal?.aborted) throw cause;
      const category = statusCode ? `model_error:${statusCode}` : "model_error";
      throw new (isRetryable ? Transient : Permanent)(messageOf(cause), { category, cause });
    }
  };
  const doGenerate = async (request: Request) => revived(await calls.model(() => ask(request)));
  // A failure breaks the stream. The library would only log a thrown one, and end with the text so far.
  const doStream = (request: Request) => {
    const start = async (stream: ReadableStreamDefaultController<Part>) => {
      for (const part of partsOf(await doGenerate(request))) stream.enqueue(part);
      stream.close();
    };
    return Promise.resolve({ stream: new ReadableStream<Part>({ start }) });
  };
  return { specificationVersion, provider, modelId, supportedUrls, doGenerate, doStream };
}

/** Joins the parts of a stream, and emits its text meanwhile. */
async function gather(stream: ReadableStream<Part>, calls: Calls): Promise<Response> {
  const whole: Response = { content: [], warnings: [] };
  const open: Map<string, Part> = new Map<string, Part>();
  for await (const { type, ...members } of stream) {
    const [, kind, phase] = /^(text|reasoning)-(start|delta|end)$/.exec(type) ?? [];
    if (kind) {
      const { id, delta = "", providerMetadata, ...rest } = members;
      const part = (phase !== "start" && open.get(kind + id)) || { type: kind };
      if (part.text === undefined) whole.content.push(part);
      Object.assign(part, rest, providerMetadata && { providerMetadata }, { text: (part.text ?? "") + delta });
      open.set(kind + id, part);
      if (kind === "text") await calls.emit(delta);
    } else if (type === "error") throw members.error;
    else if (type === "stream-start" || type === "finish") Object.assign(whole, members);
    else if (type === "response-metadata") whole.response = { ...whole.response, ...members };
    else if (!/^(tool-input-|raw$|ping$)/.test(type)) whole.content.push({ type, ...members });
  }
  if (!whole.usage) throw new Transient("the model's stream has ended early", { category: "model_error" });
  return whole;
}

function* partsOf({ content, warnings, response, ...finish }: Response): Generator<Part & Partial<Response>> {
  yield { type: "stream-start", warnings };
  yield { type: "response-metadata", ...response };
  for (const [at, part] of content.entries()) {
    const id = String(at);
    const { type, text, ...rest } = part;
    if (type === "text" || type === "reasoning") {
      yield { type: `${type}-start`, id };
      yield { type: `${type}-delta`, id, delta: text };
      yield { type: `${type}-end`, id, ...rest };
    } else yield part;
  }
  yield { type: "finish", ...finish };
}

/** Leaves out the raw request, which repeats the whole history, and the raw response with its headers. */
function storable({ request, response: { id, modelId, timestamp } = {}, ...rest }: Response): Response {
  for (const { data } of rest.content) if (data?.data instanceof Uint8Array) data.data = toBase64(data.data);
  return { ...rest, response: { id, modelId, timestamp: timestamp ?? new Date() } };
}

function revived(stored: Response): Response {
  for (const { data } of stored.content) if (data?.url) data.url = new URL(data.url);
  if (stored.response?.timestamp) stored.response.timestamp = new Date(stored.response.timestamp);
  return stored;
}
