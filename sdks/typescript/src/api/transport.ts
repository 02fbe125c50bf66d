// Sends one request: by `node:http`, which takes far less CPU, or else by `fetch`.
import type { Agent, ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { builtin } from "../core/node.js";

export interface Exchange {
  url: string;
  method: string;
  headers: Record<string, string>;
  body?: string;
  /** The longest silence. */
  timeoutMs: number;
  signal?: AbortSignal;
}

export interface Reply {
  status: number;
  chunks: AsyncIterable<Uint8Array>;
  bytes(): Promise<Uint8Array>;
}

export type Transport = (exchange: Exchange) => Promise<Reply>;

/** Returns the innermost cause, such as "connect ECONNREFUSED", and whether the request may have arrived. */
export function diagnose(error: unknown): { cause: string; wasSent: boolean; isTls: boolean } {
  let inner = error as NodeJS.ErrnoException;
  while (inner.cause instanceof Error || inner instanceof AggregateError) {
    inner = (inner instanceof AggregateError ? inner.errors[0] : inner.cause) as Error;
  }
  const isTls = /CERT|SSL|TLS|SIGNATURE|EPROTO/.test(inner.code ?? "");
  const isUnconnected = /^(connect|getaddrinfo)$/.test(inner.syscall ?? "") || inner.code === "UND_ERR_CONNECT_TIMEOUT";
  return { cause: inner.message.trim(), wasSent: !isTls && !isUnconnected, isTls };
}

/** The time for a connection and its TLS handshake, after the name is resolved. */
const CONNECT_MS = 5000;

const late = (ms: number) => new DOMException(`no answer within ${ms / 1000} s`, "TimeoutError");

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
        silence.abort();
      }
    }
    const bytes = async () => new Uint8Array(await timed(response.arrayBuffer()));
    return { status: response.status, chunks: chunks(), bytes };
  };
}

export function nodeTransport(ca: string | undefined): Transport {
  const agents = new Map<unknown, Agent>();
  return ({ url, body, timeoutMs, ...options }) =>
    new Promise((resolve, reject) => {
      const http = url.startsWith("https:") ? builtin("node:https") : builtin("node:http");
      // A node that stops gives notice for longer than an idle connection is kept.
      if (!agents.has(http)) agents.set(http, new http.Agent({ keepAlive: true, timeout: 3000, ca }));
      let answer: IncomingMessage | undefined;
      const request = http.request(url, { ...options, agent: agents.get(http), timeout: timeoutMs }, (response) => {
        answer = response;
        resolve({ status: response.statusCode ?? 0, chunks: response, bytes: () => readAll(response) });
      });
      request.on("timeout", () => {
        const syscall = request.socket?.connecting ? "connect" : undefined;
        (answer ?? request).destroy(Object.assign(late(timeoutMs), { syscall }));
      });
      request.on("socket", (socket) => socket.connecting && limitConnect(request, socket));
      request.on("error", reject).end(body);
    });
}

function limitConnect(request: ClientRequest, socket: Socket): void {
  let [isResolved, ticks] = [builtin("node:net").isIP(request.host) !== 0, 0];
  // A handler may block the event loop for longer than the limit. That counts as one tick.
  const timer = setInterval(() => {
    if (isResolved && ++ticks === 10) request.destroy(Object.assign(late(CONNECT_MS), { syscall: "connect" }));
  }, CONNECT_MS / 10);
  const stop = () => clearInterval(timer);
  socket.once("lookup", () => (isResolved = true)).once("close", stop);
  socket.once(request.protocol === "https:" ? "secureConnect" : "connect", stop);
}

function readAll(response: IncomingMessage): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on("data", (chunk: Buffer) => chunks.push(chunk));
    response.on("end", () => resolve(Buffer.concat(chunks)));
    response.on("error", reject);
  });
}
