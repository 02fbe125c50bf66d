// Generates Prisma's client without the network. That never runs the schema engine, so any path stops its download.
import { execFileSync } from "node:child_process";

const env = { ...process.env, CHECKPOINT_DISABLE: "1", PRISMA_SCHEMA_ENGINE_BINARY: "/usr/bin/false" };
execFileSync("prisma", ["generate", "--no-hints"], { env, stdio: "inherit" });
