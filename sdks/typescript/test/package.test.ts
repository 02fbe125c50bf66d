// The package as it is installed: its manifest, its launcher, and the ways in which it is loaded.
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { build } from "esbuild";
import * as leasehold from "leasehold";
import { startEngine } from "leasehold/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { VERSION } from "../src/api/version.js";
import { engine, folder, mock, node, required, root, worker } from "./rig.js";

const read = (path: string) => readFileSync(join(root, path), "utf8");

/** Returns a project that has the package and nothing else. */
function project(): string {
  const cwd = folder();
  for (const part of ["package.json", "bin", "dist"]) {
    cpSync(join(root, part), join(cwd, "node_modules/leasehold", part), { recursive: true });
  }
  return cwd;
}

test("the package has the workspace's version, no dependencies and no install script", () => {
  const manifest = JSON.parse(read("package.json")) as { version: string; scripts: object } & Record<string, object>;
  expect([manifest.version, VERSION]).toEqual(Array(2).fill(/^version = "(.*)"/m.exec(read("../../Cargo.toml"))![1]));
  const { peerDependencies, peerDependenciesMeta, ...rest } = manifest;
  expect(Object.keys(rest).filter((key) => /dependencies/i.test(key))).toEqual(["devDependencies"]);
  for (const name of Object.keys(peerDependencies!))
    expect(peerDependenciesMeta).toHaveProperty([name, "optional"], true);
  expect(Object.keys(manifest.scripts).filter((key) => /install|prepare/.test(key))).toEqual([]);
  expect(read("package-lock.json")).not.toContain('"resolved"');
});

test("the table of operations is current; `npm run generate` renews it", () => {
  const made = execFileSync(process.execPath, ["scripts/operations.js"], { cwd: root, encoding: "utf8" });
  expect(read("src/api/operations.ts")).toBe(made);
});

test("require loads it, and constructing opens nothing", async () => {
  let requests = 0;
  const LEASEHOLD_URL = await mock((_, response) => response.end(String(++requests)));
  const code = `const { Client, Worker, task } = require("leasehold"); require("leasehold/testing");
    new Client(); new Worker("w").on(task("t"), () => {});`;
  const script = node(["-e", code], { LEASEHOLD_URL, LEASEHOLD_CA_FILE: "missing" }, project());
  expect([await script.closed, script.stderr, requests]).toEqual([0, "", 0]);
});

test("Node and a bundler load one copy for require and import", async () => {
  const cwd = project();
  const contents = 'import("leasehold").then((it) => console.log(it.task === require("leasehold").task))';
  await build({ stdin: { contents, resolveDir: cwd }, bundle: true, platform: "node", outfile: join(cwd, "all.js") });
  for (const args of [["-e", contents], ["all.js"]]) expect(await node(args, {}, cwd).line()).toBe("true");
});

test("a loader without ESM runs a worker and the kit, which finds its binary", async () => {
  const cwd = project();
  const bin = join(cwd, `node_modules/@leasehold/${process.platform}-${process.arch}/bin`);
  mkdirSync(bin, { recursive: true });
  symlinkSync(required("LEASEHOLD_BINARY"), join(bin, "leasehold"));
  const code = `const { Worker } = require("leasehold"); require("leasehold/browser");
    require("leasehold/testing").startEngine().then(async (engine) => {
      await engine.start(new Worker("w").on("t", (_, steps) => steps.run("s", () => "done")));
      console.log(await (await engine.client.submit("t")).result());
      await engine.stop();
    });`;
  const script = node(["--no-experimental-require-module", "-e", code], {}, cwd);
  expect([await script.line(), await script.closed]).toEqual(["done", 0]);
});

test("fake timers stall neither a submit, nor a worker, nor a timeout", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const e = await engine();
  const run = await new leasehold.Client({ url: e.url }).submit("nap");
  await expect(run.result({ timeout: { milliseconds: 20 } })).rejects.toThrow(leasehold.StillRunning);
  await e.start(worker().on("nap", (_, steps) => steps.sleep("nap", { days: 1 }).then(() => "awake")));
  expect([await e.client.execution(run.id).result(), vi.getTimerCount()]).toEqual(["awake", 0]);
});

test("the client runs in a minified bundle without Node", async () => {
  const options = { bundle: true, minify: true, write: false, globalName: "leasehold" } as const;
  const { outputFiles } = await build({ entryPoints: [join(root, "dist/index.js")], platform: "browser", ...options });
  const web = { fetch, crypto, performance, setTimeout, clearTimeout, atob, btoa, URL, URLSearchParams };
  const globals = { ...web, TextEncoder, TextDecoder, AbortController, AbortSignal, DOMException };
  const { Client } = runInNewContext(`${outputFiles[0]!.text}; leasehold`, globals) as typeof leasehold;
  const e = await engine();
  await e.start(worker().on("echo", (text, _steps, ctx) => ctx.emit(text).then(() => text)));
  const run = await new Client({ url: e.url }).submit("echo", "größe");
  const texts: string[] = [];
  for await (const item of run.follow()) texts.push(item.text);
  expect([texts.join(""), await run.result()]).toEqual(["größe", "größe"]);
});

test("the errors of another copy of the package keep their meaning", async () => {
  const options = { bundle: true, minify: true, write: false, globalName: "errors" } as const;
  const { outputFiles } = await build({ entryPoints: [join(root, "dist/core/errors.js")], ...options });
  const other = runInNewContext(`${outputFiles[0]!.text}; errors`) as typeof leasehold;
  const e = await engine();
  let runs = 0;
  let charges = 0;
  const w = worker().on("pay", async (_, steps) => {
    if (runs++ === 0) throw new other.Delay(await e.now());
    const charge = steps.run("charge", () => Promise.reject(new other.Permanent(`declined ${++charges}`)));
    return charge.catch((error: unknown) => error instanceof other.StepFailed && error.reason);
  });
  await e.start(w);
  expect(await (await e.client.submit("pay")).result()).toBe("declined 1");
  class Declined extends leasehold.Permanent {}
  expect([new Declined(""), new other.Permanent("")].map((error) => error instanceof Declined)).toEqual([true, false]);
});

test("the launcher names a missing package, and otherwise passes arguments, signals and the exit code on", async () => {
  const cwd = project();
  const name = `@leasehold/${process.platform}-${process.arch}`;
  const launch = (args: string[], env = {}) => node(["node_modules/leasehold/bin/leasehold.js", ...args], env, cwd);
  const missing = launch(["dev"]);
  expect(await missing.closed).toBe(1);
  expect(missing.stderr).toMatch(new RegExp(`^leasehold: .*${name} is missing; .*LEASEHOLD_BINARY.*\\n$`));
  mkdirSync(join(cwd, "node_modules", name, "bin"), { recursive: true });
  symlinkSync(required("LEASEHOLD_BINARY"), join(cwd, "node_modules", name, "bin/leasehold"));
  const wrong = launch(["dev"], { LEASEHOLD_BINARY: "/no/such/file" });
  expect([await wrong.closed, wrong.stderr]).toEqual([
    1,
    expect.stringMatching(/file does not exist; set LEASEHOLD_BINARY/),
  ]);
  expect(await launch(["no-such-command"]).closed).toBe(2);
  const standIn = launch(
    ["-e", 'process.on("SIGTERM", () => process.exit(7)); console.log("ready"); process.stdin.resume()'],
    {
      LEASEHOLD_BINARY: process.execPath,
    },
  );
  expect(await standIn.line()).toBe("ready");
  standIn.child.kill("SIGTERM");
  expect(await standIn.closed).toBe(7);
});

test("a kill of the launcher ends the binary", async () => {
  const code = 'console.log("ready"); setInterval(() => {}, 1000)';
  const launcher = node(["bin/leasehold.js", "-e", code], { LEASEHOLD_BINARY: process.execPath });
  expect(await launcher.line()).toBe("ready");
  launcher.child.kill("SIGKILL");
  // The output closes only once the binary has ended too.
  expect(await launcher.closed).toBe("SIGKILL");
});

test("the kit names a binary that is missing or does not start", async () => {
  const broken = join(folder(), "broken");
  writeFileSync(broken, `#!/bin/sh\necho "error: unrecognized subcommand 'dev'" >&2; exit 2`, { mode: 0o755 });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("LEASEHOLD_BINARY", broken);
  await expect(startEngine()).rejects.toThrow(`The server ${broken} failed to start: error: unrecognized subcommand`);
  vi.stubEnv("LEASEHOLD_BINARY", `${broken}-not`);
  await expect(startEngine()).rejects.toThrow("does not exist; set LEASEHOLD_BINARY");
});
