// The package `leasehold/browser`: a page follows one execution with a read token.
import { fetchTransport, type Reply } from "./api/transport.js";
import type { Wire } from "./api/types.js";
import { follow as resume, type FollowItem, type FollowOptions } from "./client/follow.js";
import { messageOf, Refused, Unreachable } from "./core/errors.js";

export type { FollowItem };
export { LeaseholdError, Refused, Unreachable } from "./core/errors.js";

/** A read token, or the answer of `readToken` that holds one. */
export type Token = string | { token: string };

export interface BrowserOptions extends FollowOptions {
  /** The server's address, as the browser reaches it. */
  url: string;
  id: string;
  /** A function is called at the start, and again whenever the token has ended. Its error ends the loop. */
  token: Token | (() => Token | Promise<Token>);
}

/** The longest silence. The server sends a sign of life far more often. */
const SILENCE_MS = 60_000;

/** Yields the frames of all attempts and then the end. It resumes after a broken connection or a proxy's error. */
export function follow({ url, id, token, ...options }: BrowserOptions): AsyncGenerator<FollowItem> {
  const address = `${url.replace(/\/+$/, "")}/v1/executions/${encodeURIComponent(id)}/follow`;
  const send = fetchTransport((input, init) => fetch(input, init));
  let held: Token | undefined;

  async function open(query: string): Promise<Reply> {
    const isFresh = held === undefined;
    held ??= typeof token === "function" ? await token() : token;
    const bearer = typeof held === "string" ? held : held?.token;
    if (!bearer) throw new TypeError("token must be the answer of readToken, its text, or a function that gives one");
    const headers = { authorization: `Bearer ${bearer}` };
    let refusal: Refused;
    try {
      const { signal } = options;
      const reply = await send({ url: address + query, method: "GET", headers, timeoutMs: SILENCE_MS, signal });
      if (reply.status === 200) return reply;
      const { code, message, error } = JSON.parse(new TextDecoder().decode(await reply.bytes())) as Wire["Envelope"];
      refusal = new Refused(message ?? error, code, reply.status);
    } catch (cause) {
      // A proxy's own page allows no foreign origin, so a page cannot tell it from a broken network.
      throw new Unreachable(`No answer from ${url} (${messageOf(cause)}); check the server and its proxy.`, { cause });
    }
    if (refusal.status !== 401 || isFresh || typeof token !== "function") throw refusal;
    held = undefined;
    return open(query);
  }

  return resume({ open, isProven: () => true }, id, options);
}
