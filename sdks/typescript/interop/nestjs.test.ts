// The manual's application on NestJS, compiled with its decorators and stopped by a signal.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { engine, node, root, until } from "../test/rig.js";

/** Its query ends when the test closes the input, and fails if the provider was destroyed before. */
const DATABASE = `import { text } from "node:stream/consumers";
export class Database {
  isOpen = false;
  onModuleInit() {
    this.isOpen = true;
    process.once("SIGTERM", () => setImmediate(() => console.error("signalled")));
  }
  onModuleDestroy() {
    this.isOpen = false;
    console.error("closed");
  }
  async countOrders(customer: string) {
    console.error("querying");
    await text(process.stdin);
    if (!this.isOpen) throw new Error("the pool has ended");
    console.error("answered");
    return customer.length;
  }
}`;

function compile(): string {
  const cwd = join(root, "interop/generated/nestjs");
  mkdirSync(cwd, { recursive: true });
  const page = readFileSync(join(root, "../../docs/recipes/nestjs.md"), "utf8");
  for (const [, name, code] of page.matchAll(/^```ts\n\/\/ (\S+)(.*?)^```/gms)) writeFileSync(join(cwd, name!), code!);
  writeFileSync(join(cwd, "database.ts"), DATABASE);
  const compilerOptions = { experimentalDecorators: true, emitDecoratorMetadata: true, noEmit: false };
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.ts"] };
  writeFileSync(join(cwd, "tsconfig.json"), JSON.stringify(config));
  const { status, stdout } = spawnSync("tsc", { cwd, encoding: "utf8" });
  expect(status, stdout).toBe(0);
  return join(cwd, "main.js");
}

// Nest runs a module's `onModuleDestroy` hooks concurrently, and the other shutdown hooks after them, so no hook can
// stop the worker before the providers close.
test("a task that runs at SIGTERM completes before its providers close", async () => {
  const { client, url } = await engine();
  const run = await client.submit("report", "acme");
  const app = node([compile()], { LEASEHOLD_URL: url });
  await until(() => expect(app.stderr).toContain("querying"));
  app.child.kill("SIGTERM");
  await until(() => expect(app.stderr).toContain("signalled"));
  app.child.stdin.end();
  expect(await app.closed, app.stderr).toBe(0);
  expect(app.stderr.match(/^\w+$/gm)).toEqual(["querying", "signalled", "answered", "closed"]);
  expect(await run.result()).toBe(4);
});
