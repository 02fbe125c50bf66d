// Sends one request from the thread that renews leases, on a connection of its own.
//
// That thread cannot import modules, because a bundler may have moved them. So the build compiles this module and its
// imports into a string, which is part of the thread's code; see `scripts/keeper.js`.
import type { IncomingMessage, RequestOptions } from "node:http";
import { forwarded, type ForwardProxy, tunnel } from "../api/proxy.js";
import { builtin } from "../core/node.js";

interface Options {
  headers: Record<string, string>;
  ca?: string | string[];
  proxy?: ForwardProxy;
  signal: AbortSignal;
}

/** Returns the JSON of the response, whatever its status. */
export async function post(url: string, body: string, { proxy, ...options }: Options): Promise<unknown> {
  const http = url.startsWith("https:") ? builtin("node:https") : builtin("node:http");
  const way = proxy ? await through(proxy, url, options) : { agent: false };

  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = http.request(url, { method: "POST", ...options, ...way }, resolve);
    request.on("error", reject).end(body);
  });
  return builtin("node:stream/consumers").json(response);
}

/** Returns the options that send a request through the proxy. */
async function through(proxy: ForwardProxy, url: string, { headers, ca, signal }: Options): Promise<RequestOptions> {
  if (url.startsWith("http:")) return { ...forwarded(proxy, url, headers), agent: false };

  const { hostname, port = 443 } = builtin("node:url").urlToHttpOptions(new URL(url));
  const host = hostname!;
  const servername = builtin("node:net").isIP(host) ? undefined : host;
  const socket = await tunnel(proxy, { host, port: Number(port), servername, ca }, signal);
  return { defaultPort: 443, createConnection: () => socket };
}
