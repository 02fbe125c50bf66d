// Compiles src/worker/keeper-request.ts into a string for the thread that renews leases, so that the thread shares the
// SDK's code for proxies. The build does this; the file is not committed.
import { writeFileSync } from "node:fs";
import { build } from "esbuild";

const { outputFiles } = await build({
  entryPoints: ["src/worker/keeper-request.ts"],
  bundle: true,
  format: "iife",
  globalName: "keeperRequest",
  platform: "node",
  target: "node26",
  write: false,
});
// The string goes into the middle of the thread's code, where a directive has no effect.
const source = JSON.stringify(outputFiles[0].text.replace('"use strict";', ""));
writeFileSync("src/worker/keeper-request-source.ts", `export const REQUEST_SOURCE: string = ${source};\n`);
