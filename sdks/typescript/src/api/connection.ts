// Sends calls to the server: chooses an address, and decides whether a failed call may be retried.
//
// A *round* tries each address once. Further rounds follow while connections break, partitions move or the server is
// overloaded. Once a write may have taken effect, a later temporary error is reported as `OutcomeUnknown`.
import {
  advisedMs,
  isOutage,
  LeaseholdError,
  messageOf,
  OutcomeUnknown,
  Refused,
  unlessThrown,
  Unreachable,
} from "../core/errors.js";
import { builtin, env, isNode } from "../core/node.js";
import { backoffMs, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import { namespaceHolders, type Route, routes } from "./operations.js";
import { Backoff, isOverload, rateLimited, retryAfterMs } from "./overload.js";
import { type ForwardProxy, readProxy } from "./proxy.js";
import { diagnose, fetchTransport, nodeTransport, type Reply, type Transport } from "./transport.js";
import type { Answer, Arguments, Operation, Wire } from "./types.js";
import { blameOldServer } from "./version.js";

export interface ConnectionOptions {
  /**
   * The server's URL, or several separated by commas. The default is `LEASEHOLD_URL`, then `http://127.0.0.1:7420`. In
   * Node, the connection timeout is 5 s for each URL.
   */
  url?: string;
  /** An API key, or the server's `http.token`. The default is `LEASEHOLD_TOKEN`. */
  token?: string;
  /** A file with the certificate of a private authority. The default is `LEASEHOLD_CA_FILE`. */
  caFile?: string;
  /** A forward proxy, as `http://user:secret@host:3128`. `HTTP_PROXY` and its like are not read. */
  proxy?: string;
  /** A custom `fetch` function for all requests. Outside Node, the default is the global `fetch`. */
  fetch?: typeof fetch;
}

export interface CallOptions {
  /** True if the call may be sent again after it may have taken effect. It overrides the table in `operations.ts`. */
  repeatable?: boolean;
  /** The time for which the server may hold the request. */
  waitMs?: number;
  /** Overrides how long this call retries a 429. */
  overloadMs?: number;
  /** Is called before each further try. If it returns false, the call fails instead. */
  beforeRetry?: () => boolean;
  signal?: AbortSignal;
}

export interface Call extends CallOptions {
  /** The name of the operation, by which a codec finds the users' values that it must encode. */
  operation?: string;
  method: string;
  path: string;
  body?: string;
  /** A body that is no JSON. */
  bytes?: Uint8Array;
  /** Is asked before a call that may have taken effect is sent again. With false, it fails with `OutcomeUnknown`. */
  mayRepeat?: () => Promise<boolean>;
}

/** The time that one address has to answer. */
const DEADLINE_MS = 30_000;

/** A call starts no further round after this time plus its `waitMs`, except while the server is overloaded. */
const PATIENCE_MS = 10_000;

/** The most further rounds after broken connections, if the server has given no advice on when to retry. */
const REPEATS = 3;

/** The error codes with which the server says that a call may have taken effect. */
export const UNKNOWN_OUTCOMES = ["outcome_unknown", "transport", "timeout"];

const decoder = new TextDecoder();

export const textOf = async (reply: Reply): Promise<string> => decoder.decode(await reply.bytes());

export async function jsonOf<T>(reply: Reply): Promise<T> {
  const text = await textOf(reply);
  return (text ? JSON.parse(text) : undefined) as T;
}

export class Connection {
  /** True once a call has succeeded, so the address leads to a server. */
  isProven = false;
  /** How long a call retries a 429. A worker retries in its own loops, which know its leases. */
  protected readonly overloadMs: number = 0;
  readonly #options: ConnectionOptions;
  #settings?: ReturnType<typeof readSettings>;
  /** The index of the address that is tried first. It moves on when that address fails. */
  #preferred = 0;

  constructor(options: ConnectionOptions) {
    this.#options = options;
  }

  /** Read at the first call, so that an import needs no environment. */
  get settings() {
    return (this.#settings ??= readSettings(this.#options));
  }

  async call<Name extends Operation>(name: Name, args: Arguments<Name>, options?: CallOptions): Promise<Answer<Name>> {
    return this.send({ ...route(name, args), ...options }, jsonOf<Answer<Name>>);
  }

  /** Returns the server's time. Delays and timeouts are computed from it, because this machine's clock may be wrong. */
  readonly now = async (): Promise<number> => (await this.call("server_time_ms", {})).server_time_ms;

  /** Tries each address in turn, and returns what `read` makes of the first success. */
  async send<T>(call: Call, read: (reply: Reply) => T | Promise<T>): Promise<T> {
    const { urls } = this.settings;
    const backoff = new Backoff(call.overloadMs ?? this.overloadMs);
    let begun = performance.now();
    let unknown: OutcomeUnknown | undefined;
    let failure: Failure | undefined;

    for (let round = 0, repeats = 0; ; round++) {
      let overload: LeaseholdError | undefined;
      let isBroken = false;
      let adviceMs: number | undefined;
      for (let tried = 0, first = this.#preferred; tried < urls.length; tried++) {
        if (failure && call.beforeRetry?.() === false) throw unknown ?? failure.error;
        if (unknown && call.mayRepeat && !(await call.mayRepeat())) throw unknown;
        const index = (first + tried) % urls.length;
        const outcome = await this.#exchange(urls[index]!, call, read);
        if ("value" in outcome) return outcome.value;

        failure = outcome;
        // A temporary error says nothing about an earlier try, whose outcome therefore stays unknown.
        if (failure.isFinal)
          throw unknown && isOutage(failure.error) ? unknown : await this.#blame(call, failure.error);
        if (this.#preferred === index) this.#preferred = (index + 1) % urls.length;
        if (failure.mayHaveRun && call.method !== "GET") {
          const message = `${failure.error.message} The call may have taken effect.`;
          unknown = new OutcomeUnknown(message, { cause: failure.error });
          if (!call.repeatable) throw unknown;
        }
        isBroken ||= failure.mayHaveRun;
        adviceMs ??= failure.adviceMs;
        if (isOverload(failure.error)) overload = failure.error;
      }

      if (overload) {
        if (!(await backoff.wait(advisedMs(overload), call.signal))) throw unknown ?? overload;
        // A long overload must not use up the retries for a restart.
        begun = performance.now();
        continue;
      }
      const isPatient = performance.now() - begun + (adviceMs ?? 0) < PATIENCE_MS + (call.waitMs ?? 0);
      if (!isPatient || (adviceMs === undefined && !(isBroken && repeats++ < REPEATS))) throw unknown ?? failure!.error;
      await pause(Math.max(adviceMs ?? 0, backoffMs(round)), call.signal);
    }
  }

  /** Returns `server_too_old` in place of an error that an older server explains. */
  async #blame(call: Call, error: LeaseholdError): Promise<LeaseholdError> {
    // The check makes this call itself, and a wrong path in the URL has every route refused.
    if (call.operation === "capabilities") return error;
    return (await blameOldServer(this, [error], call.signal))[0]!;
  }

  /** Makes one try at one address. */
  async #exchange<T>(url: string, call: Call, read: (reply: Reply) => T | Promise<T>): Promise<{ value: T } | Failure> {
    const { method, path, body, bytes, signal, waitMs = 0 } = call;
    const { headers, transport } = this.settings;

    try {
      signal?.throwIfAborted();
      const reply = await transport({
        url: url + path,
        method,
        headers: bytes ? { ...headers, "content-type": "application/octet-stream" } : headers,
        body: bytes ?? body,
        signal,
        timeoutMs: DEADLINE_MS + waitMs,
      });

      if (reply.status >= 300) {
        const envelope = envelopeOf(await textOf(reply));
        if (reply.status === 429) {
          if (!envelope) return { error: rateLimited(url, reply), mayHaveRun: false };
          envelope.retry_after_ms ??= retryAfterMs(reply);
        }
        return this.#judge(url, call, reply.status, envelope);
      }

      const value = await read(reply);
      this.isProven = true;
      return { value };
    } catch (error) {
      signal?.throwIfAborted();
      // The status was a success, but the body is not JSON.
      if (error instanceof SyntaxError) return this.#judge(url, call, 200, undefined);
      const { cause, wasSent, isTls } = diagnose(error);
      const remedy = isTls
        ? "check that the server uses TLS with this host name, and set LEASEHOLD_CA_FILE if you use a private CA"
        : "start a server with `leasehold dev`, or check LEASEHOLD_URL";
      const message = `No response from ${url} (${cause}); ${wasSent ? "check the server and the network" : remedy}.`;
      return { error: new Unreachable(message, { cause: error }), mayHaveRun: wasSent };
    }
  }

  /** Classifies an error response. Without an `envelope`, it came from a proxy or from another program. */
  #judge(url: string, call: Call, status: number, envelope: Wire["Envelope"] | undefined): Failure {
    if (envelope) {
      const error = refusal(url, { ...envelope, status });
      // A partition is changing its owner, or the node is shutting down. The call had no effect, and can be retried.
      const isMove = envelope.code === "partition_unavailable" || envelope.facts?.subject === "draining";
      const adviceMs = envelope.retry_after_ms ?? (isMove ? 50 : undefined);
      const isBusy = status === 408 || status === 429 || envelope.code === "too_many_connections";
      // A full store is not retried, because every node would give the same answer.
      if (isMove || (isBusy && envelope.facts?.subject !== "store")) return { error, mayHaveRun: false, adviceMs };
      const mayHaveRun = UNKNOWN_OUTCOMES.includes(envelope.code);
      return { error, mayHaveRun, isFinal: !mayHaveRun };
    }

    // A proxy's page is not quoted, because it may echo the request's headers. Once a server has responded at this
    // address, these statuses indicate a temporary fault of the proxy.
    const answer = `HTTP ${status} for ${call.method} ${call.path.replace(/\?.*/, "")}`;
    if (status >= 500 || (this.isProven && [200, 404, 408].includes(status))) {
      const error = new Unreachable(
        `A proxy at ${url} returned ${answer}; check that it forwards this path, and that the server is running.`,
      );
      return { error, mayHaveRun: true };
    }

    const remedy =
      status === 413 ? "raise the proxy's limit on request body size" : "check LEASEHOLD_URL and any proxy in between";
    const error = new Refused(
      `${url} returned ${answer}, but the response is not from a Leasehold server; ${remedy}.`,
      "foreign",
      status,
    );
    return { error, mayHaveRun: false, isFinal: true };
  }
}

/** The result of one try that has failed. */
interface Failure {
  error: LeaseholdError;
  /** True if the call may have taken effect. */
  mayHaveRun: boolean;
  /** No other address would answer better. */
  isFinal?: boolean;
  /** The pause after which the server advises another try. */
  adviceMs?: number;
}

/** Reads the server's refusal. Returns none for the page of a proxy or of another program. */
function envelopeOf(text: string): Wire["Envelope"] | undefined {
  const body = unlessThrown(() => JSON.parse(text) as Partial<Wire["Envelope"]> | null);
  return typeof body?.error === "string" && typeof body.code === "string" ? (body as Wire["Envelope"]) : undefined;
}

/** Turns the server's refusal into an error. A wrong token and an unknown route get their remedy. */
export function refusal(url: string, envelope: Wire["ItemError"]): Refused {
  const { code, status, details, facts, retry_after_ms, fault } = envelope;
  let message = envelope.message ?? envelope.error;
  if (status === 401) {
    message =
      `The server at ${url} rejected the token; ` +
      "set LEASEHOLD_TOKEN to a valid API key or the server's http.token.";
  } else if (code === "route_not_found") {
    message = `The server at ${url} does not know this route (${envelope.error}); check the path in LEASEHOLD_URL.`;
  }
  return new Refused(message, code, status, details ?? facts ?? undefined, retry_after_ms ?? undefined, fault);
}

function readSettings(options: ConnectionOptions): {
  urls: string[];
  headers: Record<string, string>;
  ca?: string;
  proxy?: ForwardProxy;
  transport: Transport;
} {
  const given = (options.url ?? env("LEASEHOLD_URL") ?? "http://127.0.0.1:7420").split(",").map((url) => url.trim());
  const urls = given.filter((url, index) => url || index === 0).map(addressOf);
  const token = options.token?.trim() ?? env("LEASEHOLD_TOKEN");
  if (token && /[^ -~]/.test(token)) {
    throw new LeaseholdError(
      "The token contains a character that is not allowed in an HTTP header; check LEASEHOLD_TOKEN.",
    );
  }
  const headers = { "content-type": "application/json", ...(token && { authorization: `Bearer ${token}` }) };
  const caFile = options.caFile ?? env("LEASEHOLD_CA_FILE");
  const ca = caFile && isNode ? readAuthority(caFile) : undefined;
  const proxy = readProxy(options);
  const transport = options.fetch || !isNode ? fetchTransport(options.fetch ?? fetch) : nodeTransport(ca, proxy);
  return { urls, headers, ca, proxy, transport };
}

function addressOf(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
    // The message leaves out the login and the query, which may contain secrets.
    const shown = JSON.stringify(text.replace(/[^/]*@/, "").replace(/\?.*/, "?"));
    const remedy = "set LEASEHOLD_URL to http://host:port or https://host:port, without a user, password or query";
    throw new LeaseholdError(`${shown} is not a valid server URL; ${remedy}.`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

function readAuthority(file: string): string {
  try {
    return builtin("node:fs").readFileSync(file, "utf8");
  } catch (cause) {
    throw new LeaseholdError(
      `Cannot read the CA file (${messageOf(cause)}); set LEASEHOLD_CA_FILE or caFile to a PEM certificate file.`,
      { cause },
    );
  }
}

/** Escapes one segment of a path. An empty one, "." and ".." are refused, because they would select another route. */
export function segment(value: unknown, name: string): string {
  const text = typeof value === "string" || typeof value === "number" ? String(value) : "";
  if (/^\.{0,2}$/.test(text)) throw new TypeError(`${name} must be a non-empty string other than "." and ".."`);
  return encodeURIComponent(text);
}

/** Returns true if the operation takes a namespace, and the arguments do not mention it. */
export function omitsNamespace(name: Operation, args: object = {}): boolean {
  // The table names the argument that contains `namespace`. An empty name stands for the arguments themselves.
  const holder = namespaceHolders[name];
  if (holder === undefined) return false;
  const given = holder ? (args as Record<string, unknown>)[holder] : args;
  return [given ?? []].flat().some((one) => !("namespace" in Object(one)));
}

/** Puts each argument into the path, the query or the body. */
export function route(name: Operation, args: object): Call {
  if (!Object.hasOwn(routes, name))
    throw new TypeError(`Unknown operation ${name}; use an operationId from the server's /v1/openapi.json`);
  const [method, pattern, repeatable, inQuery]: Route = routes[name];
  const rest: Record<string, unknown> = { ...args };
  // Removes an argument and returns it, so that the body gets only what the path and the query have left.
  const take = (name: string) => [rest[name], delete rest[name]][0];
  const path = pattern.replace(/\{(\w+)\}/g, (_, name: string) => segment(take(name), name));
  const query = new URLSearchParams();
  for (const name of inQuery ?? Object.keys(rest)) {
    for (const value of [take(name) ?? []].flat() as (string | number | Date)[]) {
      query.append(name, value instanceof Date ? value.toISOString() : String(value));
    }
  }
  const body = inQuery && JSON.stringify(rest);
  return { operation: name, method, path: query.size > 0 ? `${path}?${query.toString()}` : path, body, repeatable };
}
