// Reaches Node without imports, so that the client also loads where there is no Node, and in any bundle.
import { LeaseholdError } from "./errors.js";

const host = (globalThis as { process?: Partial<NodeJS.Process> }).process;

/** False at the edge. Cloudflare and Next.js imitate Node there, and each is known by a global. */
export const isNode =
  host?.getBuiltinModule !== undefined && !("WebSocketPair" in globalThis || "EdgeRuntime" in globalThis);

export const builtin = ((id: string) => {
  if (!host?.getBuiltinModule) throw new LeaseholdError("A worker needs Node 20.19 or later.");
  return host.getBuiltinModule(id);
}) as NodeJS.Process["getBuiltinModule"];

/** Reads a variable of the environment. An empty one counts as missing. */
export function env(name: string): string | undefined {
  return host?.env?.[name]?.trim() || undefined;
}
