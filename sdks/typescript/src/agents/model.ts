// Wraps a language model of the Vercel AI SDK, so that each call is a step and a resumed handler does not pay for it
// again. The whole response is stored, and the library gets it only afterwards, even if it has asked for a stream.
// Meanwhile the text goes live to the execution's output stream, through `words`.
import { messageOf, Permanent, Transient } from "../core/errors.js";
import { within } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Words } from "../worker/words.js";
import type { Calls } from "./calls.js";
import { errorOf } from "./failures.js";
import { Joined, type Part, partsOf, type Response, revived, storable, textOf, tokensOf } from "./responses.js";
import { isPlain } from "./values.js";

/**
 * A stream without a finish reason or usage is *doubtful*. A model is no longer streamed once it has sent this many of
 * them, unless it has ever sent a complete one.
 */
const DOUBTS_MAX = 2;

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

/** The settings of an agent run that affect its model calls. */
export interface Rules {
  /** True if the library's stream may pass through a transform. */
  isChecked: boolean;
  firstChunkMs?: number;
  chunkMs?: number;
  /** Gets each response before the library does. */
  onResponse(response: Response): void;
}

/** For each worker, the number of doubtful streams of each model. It is `-Infinity` after a complete stream. */
const doubts = new WeakMap<object, Map<string, number>>();

/** Wraps a model, so that each of its calls is a step. */
export async function durableModel(calls: Calls, model: Model, rules: Rules): Promise<Model> {
  const { specificationVersion, provider, modelId } = model;
  if (specificationVersion !== "v4") {
    const remedy = "use version 7 of the ai package, and return a model object from prepareStep, not a model name";
    throw new Permanent(`a durable agent needs a model of specification v4; ${remedy}`, { category: "step_refused" });
  }

  await calls.claimed;
  // The library downloads a prompt's files unless the model accepts their URLs. A stored call needs no files, and their
  // URLs may have expired, so it claims to accept all.
  const supportedUrls = calls.isStored("model") ? { "*/*": [/^/] } : model.supportedUrls;

  const respond = async (request: Request, isStream: boolean) => {
    const stored = await calls.model(async (count, words) => {
      const isText = request.responseFormat?.type !== "json";
      const call = new Call(calls, model, request, isStream ? rules : undefined, count, isText ? words : undefined);
      return storable(await call.make());
    }, isStream && rules.isChecked);
    rules.onResponse(stored);
    return revived(stored);
  };

  const doGenerate = (request: Request) => respond(request, false);
  // A failure is reported as an error of the stream. If this function threw, the library would only log the error, and
  // end with the text so far.
  const doStream = (request: Request) => {
    const start = async (stream: ReadableStreamDefaultController<Part>) => {
      for (const part of partsOf(await respond(request, true))) stream.enqueue(part);
      stream.close();
    };
    return Promise.resolve({ stream: new ReadableStream<Part>({ start }) });
  };
  return { specificationVersion, provider, modelId, supportedUrls, doGenerate, doStream };
}

/** One try of a model's step. It has `streamRules` if the library has asked for a stream. */
class Call {
  constructor(
    private readonly calls: Calls,
    private readonly model: Model,
    private readonly request: Request,
    private readonly streamRules: Rules | undefined,
    private readonly count: (tokens: number) => void,
    private readonly words: Words | undefined,
  ) {}

  /** Calls the model, and repeats the call once if its stream is doubtful. */
  async make(): Promise<Response> {
    const { calls, model, streamRules, words } = this;
    const { host } = calls.handler.lease;
    const seen = doubts.get(host) ?? new Map<string, number>();
    doubts.set(host, seen);
    const key = `${model.provider}/${model.modelId}`;
    const isHopeless = (seen.get(key) ?? 0) >= DOUBTS_MAX;
    // A provider's model is a class instance, whereas one with middleware is a plain object. Middleware may guard only
    // one of the two methods, so a wrapped model is always called with the method that the library has asked for.
    const isWrapped = isPlain(model);
    const streams = isWrapped ? streamRules : (streamRules ?? words) && calls.options.stream !== false && !isHopeless;
    if (!streams) return this.#generate();

    const first = await this.#stream();
    const lacksUsage = calls.options.budget !== undefined && !isWrapped && tokensOf(first) === 0;
    if (hasEnded(first) && !lacksUsage) {
      seen.set(key, -Infinity);
      return first;
    }
    if (isHopeless) return first;
    // The stream is doubtful, so its text is discarded. Some servers end every stream like this, so there is only one
    // repeat.
    words?.withdraw();
    const second = await (isWrapped ? this.#stream() : this.#generate());
    // This model has sent complete streams before, so this one really was cut off.
    if (isWrapped && !hasEnded(second) && seen.get(key) === -Infinity) {
      throw new Transient("the model's stream ended early", { category: "model_error" });
    }
    seen.set(key, isWrapped && hasEnded(second) ? -Infinity : (seen.get(key) ?? 0) + 1);
    return second;
  }

  async #generate(): Promise<Response> {
    const { calls, model, request } = this;
    const whole = await model.doGenerate({ ...request, abortSignal: calls.signal(request.abortSignal) });
    this.count(tokensOf(whole));
    await this.words?.write(textOf(whole));
    return whole;
  }

  async #stream(): Promise<Response> {
    const { calls, model, request, streamRules } = this;
    const hangUp = new AbortController();
    const joined = new Joined();
    try {
      const abortSignal = calls.signal(request.abortSignal, hangUp.signal);
      const { stream } = await model.doStream({ ...request, abortSignal });
      for await (const part of timed(stream, streamRules ?? {})) {
        if (part.type !== "error") joined.add(part);
        // A missing finish reason is not an error here, because `make` handles it.
        else if (!/ended without a finish reason/.test(messageOf(part.error))) {
          throw errorOf(part.error, streamRules ? "AI_StreamProviderError" : "AI_APICallError");
        }
        if (part.type === "text-delta") await this.words?.write(part.delta!);
      }
      return joined.whole;
    } catch (error) {
      hangUp.abort();
      throw error;
    } finally {
      this.count(tokensOf(joined.whole));
    }
  }
}

/** Returns true if a response has a real finish reason. Providers use different placeholders for a missing one. */
function hasEnded({ finishReason }: Response): boolean {
  const { unified = "interrupted", raw } = finishReason ?? {};
  return unified !== "interrupted" && !(["other", "error"].includes(unified) && !raw);
}

/**
 * Applies `firstChunkMs` and `chunkMs` to the provider's stream. The library cannot, because it sees no chunk until the
 * whole response is stored.
 */
async function* timed(stream: ReadableStream<Part>, limits: Partial<Rules>): AsyncGenerator<Part> {
  const reader = stream.getReader();
  for (let until = performance.now() + (limits.firstChunkMs ?? Infinity); ;) {
    const next = reader.read();
    if (until < Infinity && !(await within(until - performance.now(), next))) {
      throw new DOMException("the model's stream has exceeded firstChunkMs or chunkMs", "TimeoutError");
    }
    const { done, value } = await next;
    if (done) return;
    yield value;
    const isOutput = value.delta || ["file", "reasoning-file", "tool-call"].includes(value.type);
    if (isOutput) until = performance.now() + (limits.chunkMs ?? Infinity);
  }
}
