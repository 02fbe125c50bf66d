// Sends one request: by `node:http`, which takes far less CPU, or else by `fetch`.
//
// It does not retry. It reports whether a failed request may have reached the server, so that `Connection` can decide.
import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { builtin } from "../core/node.js";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../core/timers.js";
import { forwarded, type ForwardProxy, proxyRefusal, tunnel } from "./proxy.js";

/** One HTTP request. */
export interface Exchange {
  url: string;
  method: string;
  headers: Record<string, string>;
  body?: string | Uint8Array;
  /** The longest time without any data from the server. It does not limit the length of a whole stream. */
  timeoutMs: number;
  signal?: AbortSignal;
}

/** A response whose headers have arrived. Read its body either through `chunks` or through `bytes`. */
export interface Reply {
  status: number;
  /** Takes a name in lower case. */
  header(name: string): string | undefined;
  chunks: AsyncIterable<Uint8Array>;
  bytes(): Promise<Uint8Array>;
}

export type Transport = (exchange: Exchange) => Promise<Reply>;

/** Returns the innermost cause, such as "connect ECONNREFUSED", and whether the request may have arrived. */
export function diagnose(error: unknown): { cause: string; wasSent: boolean; isTls: boolean } {
  const inner = error as NodeJS.ErrnoException;
  // In Jest, Node's own errors are no instances of the global `Error`.
  const next = ((inner as Partial<AggregateError>).errors?.[0] ?? inner.cause) as Error | undefined;
  if (typeof next?.message === "string") return diagnose(next);
  const isTls = /CERT|SSL|TLS|SIGNATURE|EPROTO/.test(inner.code ?? "");
  const isUnconnected = /^(connect|getaddrinfo)$/.test(inner.syscall ?? "") || inner.code === "UND_ERR_CONNECT_TIMEOUT";
  return { cause: inner.message.trim(), wasSent: !isTls && !isUnconnected, isTls };
}

/** The time for a connection and its TLS handshake, after the name is resolved. */
const CONNECT_MS = 5000;

const late = (ms: number) => new DOMException(`the request timed out after ${ms / 1000} s`, "TimeoutError");

/** Marks an error so that `diagnose` reports that the request cannot have reached the server. */
const unsent = (error: Error) => Object.assign(error, { syscall: "connect" });

export function fetchTransport(send: typeof fetch): Transport {
  return async ({ url, timeoutMs, signal, ...init }) => {
    const silence = new AbortController();
    const timed = async <T>(work: Promise<T>): Promise<T> => {
      const timer = setTimeout(() => silence.abort(late(timeoutMs)), timeoutMs);
      return work.finally(() => clearTimeout(timer));
    };
    const either = signal ? AbortSignal.any([signal, silence.signal]) : silence.signal;
    // Frameworks cache the answers of `fetch` unless told otherwise.
    const options = { ...init, cache: "no-store", redirect: "manual", signal: either } as RequestInit;
    const response = await timed(send(url, options));
    async function* chunks() {
      const reader = (response.body as ReadableStream<Uint8Array>).getReader();
      try {
        for (let read; !(read = await timed(reader.read())).done;) yield read.value;
      } finally {
        // This closes the connection if the reader stops before the end of the stream.
        silence.abort();
      }
    }
    const bytes = async () => new Uint8Array(await timed(response.arrayBuffer()));
    const header = (name: string) => response.headers.get(name) ?? undefined;
    return { status: response.status, header, chunks: chunks(), bytes };
  };
}

export function nodeTransport(ca: string | undefined, proxy?: ForwardProxy): Transport {
  const servers = new Map<string, ReturnType<typeof serverAt>>();
  return ({ url, method, headers, body, timeoutMs, signal }) =>
    new Promise((resolve, reject) => {
      const { origin, protocol, pathname, search } = new URL(url);
      if (!servers.has(origin)) servers.set(origin, serverAt(origin, ca, proxy));
      const { http, agent, hostname, port } = servers.get(origin)!;

      // Node copies the options several times, and that takes far longer with all the fields of a URL.
      const options = {
        protocol,
        hostname,
        port,
        path: pathname + search,
        method,
        headers,
        agent,
        signal,
        timeout: timeoutMs,
      };
      if (proxy && protocol === "http:") Object.assign(options, forwarded(proxy, url, headers));

      let answer: IncomingMessage | undefined;
      const request = http.request(options, (response) => {
        if (proxy && response.statusCode === 407) return void request.destroy(unsent(proxyRefusal(407)));
        answer = response;
        const header = (name: string) => response.headers[name]?.toString();
        resolve({ status: response.statusCode ?? 0, header, chunks: response, bytes: () => readAll(response) });
      });
      request.on("timeout", () => {
        (answer ?? request).destroy(request.socket?.connecting ? unsent(late(timeoutMs)) : late(timeoutMs));
      });
      request.on("socket", (socket) => socket.connecting && limitConnect(request, socket));
      request.on("error", reject).end(body);
    });
}

/** Returns what all requests to one origin share. */
function serverAt(origin: string, ca: string | undefined, proxy?: ForwardProxy) {
  const { protocol, hostname, port } = builtin("node:url").urlToHttpOptions(new URL(origin));
  const isSecure = protocol === "https:";
  const http = isSecure ? builtin("node:https") : builtin("node:http");

  // A node announces its shutdown for longer than these 3 s, so an idle connection is gone before the node stops.
  const agent = new http.Agent({ keepAlive: true, timeout: 3000, ca });
  if (proxy && isSecure) Object.assign(agent, { createConnection: connectVia(proxy) });
  return { http, agent, hostname, port };
}

/** Returns an agent's `createConnection`. */
function connectVia(proxy: ForwardProxy) {
  return (target: ConnectionOptions, done: (error: Error | null, socket?: Socket) => void): void => {
    const limit = new AbortController();
    const stop = startConnectTimer((error) => limit.abort(error));
    const opened = tunnel(proxy, target, limit.signal).finally(stop);
    opened.then(
      (socket) => done(null, socket),
      (error: Error) => done(unsent(error)),
    );
  };
}

/** Applies `CONNECT_MS` to a new socket. The timer starts only after the DNS lookup, if there is one. */
function limitConnect(request: ClientRequest, socket: Socket): void {
  const start = () => {
    const stop = startConnectTimer((error) => request.destroy(error));
    socket.once("close", stop).once(request.protocol === "https:" ? "secureConnect" : "connect", stop);
  };
  if (builtin("node:net").isIP(request.host)) start();
  else socket.once("lookup", () => socket.destroyed || start());
}

/**
 * Calls `fail` after `CONNECT_MS`, and returns a function that cancels that. It counts ten ticks instead of using one
 * timeout, so that a handler which blocks the event loop does not make a healthy connection fail.
 */
function startConnectTimer(fail: (error: Error) => void): () => void {
  let ticks = 0;
  const timer = setInterval(() => ++ticks === 10 && fail(unsent(late(CONNECT_MS))), CONNECT_MS / 10);
  return () => clearInterval(timer);
}

function readAll(response: IncomingMessage): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on("data", (chunk: Buffer) => chunks.push(chunk));
    response.on("end", () => resolve(Buffer.concat(chunks)));
    response.on("error", reject);
  });
}
