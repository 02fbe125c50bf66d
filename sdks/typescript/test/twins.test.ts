// The rows of `tests/agents` that CI plays. interop/twins.test.ts plays all.
import { expect, test } from "vitest";
import { table } from "./twins/play.js";

const { cases, faults } = await table();

test.for(cases.filter(({ ci }) => ci).map((row) => [row.id, row] as const))("%s", async ([, row]) => {
  expect(await faults(row)).toEqual([]);
});
