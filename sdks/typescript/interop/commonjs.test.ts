// The packed SDK in a project of CommonJS, under Jest and tsc.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { folder, root } from "../test/rig.js";

function project(files: Record<string, string>) {
  const cwd = folder();
  cpSync(join(root, "interop/commonjs"), cwd, { recursive: true });
  for (const [name, text] of Object.entries({ "package.json": "{}", ...files })) writeFileSync(join(cwd, name), text);
  mkdirSync(join(cwd, "node_modules/leasehold"), { recursive: true });
  const archive = execFileSync("npm", ["pack", "--silent", root], { cwd, encoding: "utf8" }).trim();
  execFileSync("tar", ["xf", archive, "--strip-components=1", "-C", "node_modules/leasehold"], { cwd });
  symlinkSync(join(root, "node_modules/@types"), join(cwd, "node_modules/@types"));
  return (program: string, args: string) => {
    const { status, stdout, stderr } = spawnSync(program, args.split(" "), { cwd, encoding: "utf8", timeout: 110_000 });
    expect(status, stdout + stderr).toBe(0);
  };
}

test.for([{}, { fakeTimers: { enableGlobally: true } }])("Jest passes with the settings %j", (jest) => {
  project({ "package.json": JSON.stringify({ jest }) })("jest", "--testTimeout=20000");
});

const APP = `import { Client } from "leasehold";
import { follow } from "leasehold/browser";
import { startEngine } from "leasehold/testing";
export const client: Promise<Client> = startEngine().then((engine) => engine.client);
// @ts-expect-error
startEngine(follow.length);`;

const MIXED = `import { Client } from "leasehold"; import { client } from "./app.js"; const same: Client = await client;`;

test.for(["commonjs app.ts", "node16 mixed.mts"])("tsc finds all types with --module %s", (args) => {
  const run = project({ "app.ts": APP, "mixed.mts": MIXED });
  run("tsc", `--noEmit --strict --skipDefaultLibCheck --target es2022 --types node --module ${args}`);
});
