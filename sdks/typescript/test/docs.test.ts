// Runs each snippet of the manual as a program. `tsc` compiles them, and refund.test.ts runs by itself.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { database, engine, node, root, serve, until } from "./rig.js";

async function run(name: string, env: NodeJS.ProcessEnv) {
  const [source, outfile] = [join(root, "test/docs", `${name}.ts`), join(root, "test/docs", `${name}.js`)];
  const options = { bundle: true, packages: "external", format: "esm", target: "node20" } as const;
  await build({ entryPoints: [source], outfile, ...options });
  return node([outfile], env);
}

const OUTPUTS = {
  readme: ["42"],
  first: ["Hello, Ada"],
  cart: ["2", "tea,milk"],
  answer: ["Be", "cause"],
  page: ["Hello, Ann"],
  deploy: ["shop:4f2a is live"],
};

test("every snippet is run", () => {
  const others = ["book", "main", "refund.test", "services", "submit", "tasks", "worker"];
  const found = readdirSync(join(root, "test/docs")).flatMap((file) => /(.*)\.ts$/.exec(file)?.[1] ?? []);
  expect(found.sort()).toEqual([...Object.keys(OUTPUTS), ...others].sort());
});

test("the whole programs print what they should, and end", async () => {
  const programs = Object.entries(OUTPUTS).map(async ([name, lines]) => {
    const program = await run(name, { LEASEHOLD_URL: (await engine()).url });
    for (const line of lines) expect(await program.line()).toBe(line);
    expect([await program.closed, program.stderr]).toEqual([0, ""]);
  });
  await Promise.all(programs);
});

test("the worker refunds what the client submits", async () => {
  const e = await engine();
  const [main, submit] = await Promise.all(["main", "submit"].map((name) => run(name, { LEASEHOLD_URL: e.url })));
  await until(async () => {
    const [found] = (await e.client.call("search_executions", { kind: "refund" })).items;
    expect(await e.client.execution(found!.id).steps()).toContainEqual(expect.objectContaining({ name: "cool-off" }));
  });
  await e.advance({ minutes: 30 });
  expect([await submit!.line(), await submit!.line()]).toEqual([expect.stringMatching(/^\d{4}-.*Z$/), "1"]);
  expect(main!.stderr).toBe("leasehold: payments works on the lanes payments.\n");
});

test("a trip is booked in its transactions", async () => {
  const { url, pool } = await database();
  await pool.query("CREATE TABLE trips (name text, seats int)");
  const book = await run("book", {
    DATABASE_URL: url,
    LEASEHOLD_URL: await serve(`kind = "postgres"\npostgres.url = "${url}"`),
  });
  expect([await book.closed, book.stderr]).toEqual([0, ""]);
  expect((await pool.query("SELECT * FROM trips")).rows).toEqual([{ name: "Oslo", seats: 1 }]);
});
