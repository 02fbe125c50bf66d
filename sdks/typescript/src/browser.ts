// The package `leasehold/browser`: a page follows one execution, or watches one actor, with a read token.
import { rateLimited, retryAfterMs } from "./api/overload.js";
import { fetchTransport, type Reply } from "./api/transport.js";
import type { Wire } from "./api/types.js";
import {
  follow as resume,
  type FollowItem,
  type FollowOptions,
  type Source,
  watch,
  watchPath,
} from "./client/follow.js";
import { messageOf, Refused, Unreachable } from "./core/errors.js";

export type { FollowItem };
export { Transcript } from "./client/transcript.js";
export { LeaseholdError, Refused, Unreachable } from "./core/errors.js";

/** A read token, or the answer of `readToken` with its `token` and, for an actor, its `path`. */
export type Token = string | { token: string; path?: string };

/** The options of `follow`. Get `id` and `token` from your backend, which calls `readToken`. */
export interface BrowserOptions extends FollowOptions {
  /** The server's address, as the browser reaches it. */
  url: string;
  id: string;
  /** A function is called at the start, and again whenever the token has ended. Its error ends the loop. */
  token: Token | (() => Token | Promise<Token>);
}

/** The options of `watchActor`. The actor's `name`, `key` and `namespace` come from the answer of `readToken`. */
export interface WatchOptions extends Pick<BrowserOptions, "url" | "token" | "signal"> {
  /** Needed only with a token as text, unless `url` ends with the `path` of its answer. */
  name?: string;
  key?: string;
  namespace?: string;
}

/** The longest silence. The server sends a sign of life far more often. */
const SILENCE_MS = 60_000;

/**
 * Yields the stream frames of all attempts, and then the execution's outcome. It reconnects after a broken connection
 * or a proxy error, and throws `Unreachable` after a minute without a response.
 */
export function follow({ url, id, token, ...options }: BrowserOptions): AsyncGenerator<FollowItem> {
  return resume(
    source({ url, token, signal: options.signal }, () => `/v1/executions/${encodeURIComponent(id)}/follow`),
    id,
    options,
  );
}

/**
 * Yields the token's fields of the present state and of later ones, as they are stored. It may skip some, but never
 * the last. `state` is null while the actor has none. It resumes as `follow` does.
 */
export function watchActor<State = Record<string, unknown>>(options: WatchOptions) {
  const { url, name, key, namespace, signal } = options;
  const pathOf = (token: Token) => {
    if (url.includes("/watch?")) return "";
    if (name !== undefined && key !== undefined) return watchPath({ name, key, namespace });
    if (typeof token === "object" && token.path) return token.path;
    throw new TypeError(
      "watchActor cannot tell which actor to watch: pass `name` and `key`, " +
        "or set `token` to the whole object that readToken() returned",
    );
  };
  return watch(source(options, pathOf), signal) as AsyncGenerator<{
    state: State | null;
    schema: number | null;
    version: string | null;
  }>;
}

/** Reads an error response. Throws if it is not JSON, such as a proxy's own page, unless its status is 429. */
async function refusalOf(url: string, reply: Reply): Promise<Refused> {
  const body = new TextDecoder().decode(await reply.bytes());
  const isLimited = reply.status === 429;
  try {
    const { code, message, error, fault, retry_after_ms } = JSON.parse(body) as Wire["Envelope"];
    if (isLimited && !code) return rateLimited(url, reply);
    const adviceMs = retry_after_ms ?? (isLimited ? retryAfterMs(reply) : undefined);
    return new Refused(message ?? error, code, reply.status, undefined, adviceMs, fault);
  } catch (error) {
    if (isLimited) return rateLimited(url, reply);
    throw error;
  }
}

/** Returns the opener of a stream. It keeps the token, and asks the `token` function for a new one after a 401. */
function source({ url, token, signal }: WatchOptions, pathOf: (token: Token) => string): Source {
  const send = fetchTransport((input, init) => fetch(input, init));
  let held: Token | undefined;

  async function open(query: string): Promise<Reply> {
    const isFresh = held === undefined;
    held ??= typeof token === "function" ? await token() : token;
    const bearer = typeof held === "string" ? held : held?.token;
    if (!bearer)
      throw new TypeError("token must be the result of readToken, its token string, or a function that returns either");
    const headers = { authorization: `Bearer ${bearer}` };
    const address = url.replace(/\/+$/, "") + pathOf(held);
    let refusal: Refused;
    try {
      const reply = await send({ url: address + query, method: "GET", headers, timeoutMs: SILENCE_MS, signal });
      if (reply.status === 200) return reply;
      refusal = await refusalOf(url, reply);
    } catch (cause) {
      // A proxy's own page allows no foreign origin, so a page cannot tell it from a broken network.
      throw new Unreachable(`No response from ${url} (${messageOf(cause)}); check the server and its proxy.`, {
        cause,
      });
    }
    if (refusal.status !== 401 || isFresh || typeof token !== "function") throw refusal;
    held = undefined;
    return open(query);
  }

  return { open, isProven: () => true };
}
