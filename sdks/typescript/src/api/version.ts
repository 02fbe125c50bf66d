// Checks that the server is not older than this SDK, which needs a server of its own release or later.
//
// A worker checks before its first poll. A client checks only after the server has refused a route or a field as
// unknown, so that an ordinary call costs no further request.
import { hasFault, isRefused, Refused } from "../core/errors.js";
import type { CallOptions, Connection } from "./connection.js";

export const VERSION = "0.7.0";

/** Throws a `Refused` with the code `server_too_old` if the server is older. Patch versions do not count. */
export async function checkVersion(connection: Connection, options?: CallOptions): Promise<void> {
  const { major, minor, patch } = (await connection.call("capabilities", {}, options)).identity.version;
  const [ownMajor, ownMinor] = VERSION.split(".").map(Number) as [number, number];
  if (major > ownMajor || (major === ownMajor && minor >= ownMinor)) return;

  const message =
    `the server has version ${major}.${minor}.${patch}, but this SDK has version ${VERSION} ` +
    `and needs a server of ${ownMajor}.${ownMinor} or later: upgrade the server first`;
  throw new Refused(message, "server_too_old", 400);
}

const isUnknownToServer = (result: unknown) =>
  isRefused(result, "route_not_found") || hasFault(result, "unknown_field");

/**
 * Replaces each refusal of an unknown route or field with `server_too_old`, if the server is older. If its version
 * cannot be read, the refusals stand.
 */
export async function blameOldServer<T>(
  connection: Connection,
  results: T[],
  signal?: AbortSignal,
): Promise<(T | Refused)[]> {
  if (!results.some(isUnknownToServer)) return results;

  const verdict = await checkVersion(connection, { signal, overloadMs: 0 }).catch((error: unknown) => error);
  if (!isRefused(verdict, "server_too_old")) return results;
  return results.map((result) => (isUnknownToServer(result) ? verdict : result));
}
