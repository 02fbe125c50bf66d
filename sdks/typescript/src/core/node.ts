// Gives access to Node's modules and environment without importing them. The client can then also be bundled for
// browsers and edge runtimes, where such an import would fail.
import { LeaseholdError } from "./errors.js";

const host = (globalThis as { process?: Partial<NodeJS.Process> }).process;

/** True in Cloudflare Workers and in the edge runtime of Next.js. */
export const isEdge = "WebSocketPair" in globalThis || "EdgeRuntime" in globalThis;

/** False in edge runtimes, although they imitate parts of Node. */
export const isNode = host?.getBuiltinModule !== undefined && !isEdge;

/** Returns one of Node's built-in modules. Throws in a runtime without `process.getBuiltinModule`. */
export const builtin = ((id: string) => {
  if (!host?.getBuiltinModule) throw new LeaseholdError("A worker needs Node 26 or later.");
  return host.getBuiltinModule(id);
}) as NodeJS.Process["getBuiltinModule"];

/** Reads a variable of the environment. An empty one counts as missing. */
export function env(name: string): string | undefined {
  return host?.env?.[name]?.trim() || undefined;
}
