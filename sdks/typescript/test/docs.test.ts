// Runs the manual's examples, which scripts/snippets.js has copied.
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { database, folder, node, required, root, serve } from "./rig.js";

const pages = join(root, "test/docs");

const run = (page: string) =>
  node([join(root, "test/docs-page.js"), page], { LEASEHOLD_BINARY: required("LEASEHOLD_BINARY") }, folder());

test.each(readdirSync(pages))("%s runs and prints what it says", async (page) => {
  const program = run(join(pages, page));
  expect(await program.closed, program.stderr).toBe(0);
});

test("a wrong result fails its page", async () => {
  const page = folder();
  writeFileSync(join(page, "a.js"), "console.log(12)");
  writeFileSync(join(page, "page.json"), JSON.stringify({ modules: ["a.js"], prints: ["1"] }));
  const program = run(page);
  expect([await program.closed, program.stderr]).toEqual([1, expect.stringContaining('does not print "1"')]);
});

test.each([
  ["sdks_typescript_README_md/readme.js", "42"],
  ["docs_typescript_md/first.js", "Hello, Ada"],
])("%s runs without the test kit, and ends by itself", async (file, shown) => {
  const program = node([join(pages, file)], { LEASEHOLD_URL: await serve('kind = "memory"') });
  expect([await program.line(), await program.closed, program.stderr]).toEqual([shown, 0, ""]);
});

test("a trip is booked in its transactions", async () => {
  const { url, pool } = await database();
  await pool.query("CREATE TABLE trips (name text, seats int)");
  const book = node([join(pages, "examples_drivers_README_md/book.js")], {
    DATABASE_URL: url,
    LEASEHOLD_URL: await serve(`kind = "postgres"\npostgres.url = "${url}"`),
  });
  expect([await book.closed, book.stderr]).toEqual([0, ""]);
  expect((await pool.query("SELECT * FROM trips")).rows).toEqual([{ name: "Oslo", seats: 1 }]);
});
