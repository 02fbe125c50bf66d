// Reaches a server through a forward proxy. Plain HTTP requests go to the proxy with the whole URL as their path, and
// HTTPS goes through a CONNECT tunnel.
import type { RequestOptions } from "node:http";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { LeaseholdError } from "../core/errors.js";
import { builtin, isNode } from "../core/node.js";

/** The options of a request to the proxy. They are plain data, so that the keeper's thread can have them. */
export interface ForwardProxy {
  hostname: string;
  port: number;
  headers: Record<string, string>;
}

/** Reads the option `proxy`. No error repeats it, because it may have a password. */
export function readProxy({ proxy, fetch }: { proxy?: string; fetch?: unknown }): ForwardProxy | undefined {
  if (!proxy) return undefined;
  if (fetch || !isNode)
    throw new LeaseholdError(
      "The proxy option is not supported with a custom fetch or outside Node; configure the proxy in fetch instead.",
    );
  const url = URL.canParse(proxy) ? new URL(proxy) : undefined;
  if (url?.protocol !== "http:")
    throw new LeaseholdError("The proxy option must have the form http://host:port or http://user:password@host:port.");
  const login = Buffer.from(builtin("node:querystring").unescape(`${url.username}:${url.password}`));
  return {
    hostname: url.hostname.replace(/[[\]]/g, ""),
    port: Number(url.port || 80),
    headers: url.username || url.password ? { "proxy-authorization": `Basic ${login.toString("base64")}` } : {},
  };
}

/** Returns the options that send an HTTP request to the proxy. */
export function forwarded(proxy: ForwardProxy, url: string, headers: Record<string, string>): RequestOptions {
  return { ...proxy, path: url, headers: { ...headers, ...proxy.headers, host: new URL(url).host } };
}

export function proxyRefusal(status: number | undefined): Error {
  const remedy = status === 407 ? "; check the user and password in the proxy option" : "";
  return new Error(`the proxy returned HTTP ${status}${remedy}`);
}

/** Opens a tunnel, and resolves once the server's certificate is verified. */
export function tunnel(proxy: ForwardProxy, target: ConnectionOptions, signal: AbortSignal): Promise<TLSSocket> {
  const path = `${target.host?.includes(":") ? `[${target.host}]` : target.host}:${target.port}`;
  const options = { ...proxy, method: "CONNECT", path, headers: { ...proxy.headers, host: path }, agent: false };
  return new Promise((resolve, reject) => {
    const request = builtin("node:http").request(options);
    const fail = (error: Error) => {
      request.socket?.destroy();
      reject(error);
    };
    signal.addEventListener("abort", () => fail(signal.reason as Error));
    request.on("connect", ({ statusCode }, socket) => {
      if (statusCode !== 200) return fail(proxyRefusal(statusCode));
      const secure = builtin("node:tls").connect({ ...target, socket });
      secure.on("error", fail).on("secureConnect", () => resolve(secure));
    });
    request.on("error", fail).end();
  });
}
