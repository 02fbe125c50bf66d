// Reaches Node without imports, so that the client also loads where there is no Node, and in any bundle.
import { LeaseholdError } from "./errors.js";

const host = (globalThis as { process?: Partial<NodeJS.Process> }).process;

/** True in Cloudflare Workers and in the edge runtime of Next.js. */
export const isEdge = "WebSocketPair" in globalThis || "EdgeRuntime" in globalThis;

/** False in edge runtimes, although they imitate parts of Node. */
export const isNode = host?.getBuiltinModule !== undefined && !isEdge;

export const builtin = ((id: string) => {
  if (!host?.getBuiltinModule) throw new LeaseholdError("A worker needs Node 20.19 or later.");
  return host.getBuiltinModule(id);
}) as NodeJS.Process["getBuiltinModule"];

/** Reads a variable of the environment. An empty one counts as missing. */
export function env(name: string): string | undefined {
  return host?.env?.[name]?.trim() || undefined;
}
