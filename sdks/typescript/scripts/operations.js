// Prints src/api/operations.ts: the route of each operation that takes and returns JSON.
import { readFileSync } from "node:fs";

const read = (name) => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), "utf8");
const rows = read("operations.md").split("\n");
const lines = [];
for (const [path, methods] of Object.entries(JSON.parse(read("openapi.json")).paths)) {
  for (const [lower, { operationId, parameters = [], requestBody, responses }] of Object.entries(methods)) {
    const answers = Object.entries(responses).filter(([status]) => status < 300);
    if (answers.some(([, { content }]) => content && !content["application/json"])) continue;
    const method = lower.toUpperCase();
    const forms = rows.filter((row) => row.includes(`\`${method} ${path}\``));
    const repeatable = method === "GET" || (forms.length > 0 && forms.every((row) => /[|,] repeatable\b/.test(row)));
    const query = parameters.filter((parameter) => parameter.in === "query").map(({ name }) => name);
    const route = [method, path, repeatable, ...(requestBody ? [query] : [])];
    lines.push(`  ${operationId}: ${JSON.stringify(route).replaceAll(",", ", ")},`);
  }
}
console.log(`// Written by \`npm run generate\` from docs/openapi.json and docs/operations.md.

/** The method, the path, and whether a repeat is safe. A route with a body also lists the names of its query. */
export type Route = readonly [method: string, path: string, repeatable: boolean, query?: readonly string[]];

export const routes = {
${lines.sort().join("\n")}
} satisfies Record<string, Route>;`);
