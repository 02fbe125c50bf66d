// Finds the server's binary: the one in `LEASEHOLD_BINARY`, or else the one in this platform's npm package.
import { createRequire } from "node:module";
import { LeaseholdError } from "./core/errors.js";

export function findBinary(): string {
  const given = process.env.LEASEHOLD_BINARY?.trim();
  if (given) return given;
  const name = `@leasehold/${process.platform}-${process.arch}`;
  try {
    return createRequire(import.meta.url).resolve(`${name}/bin/leasehold`);
  } catch (cause) {
    const remedy = /^@leasehold\/(linux|darwin)-(x64|arm64)$/.test(name)
      ? "install it (a lock file from another platform may lack it), or set LEASEHOLD_BINARY to the server's path"
      : "this platform has no such package, so set LEASEHOLD_BINARY to the path of a server that you have built";
    throw new LeaseholdError(`The server's package ${name} is missing; ${remedy}.`, { cause });
  }
}

export function unusable(binary: string, cause: NodeJS.ErrnoException): LeaseholdError {
  const problem = cause.code === "ENOENT" ? "does not exist" : `cannot be run (${cause.code ?? cause.message})`;
  return new LeaseholdError(`The binary ${binary} ${problem}; set LEASEHOLD_BINARY to the server's path.`, { cause });
}
