// Prints src/api/operations.ts: the route of each operation that takes and returns JSON.
import { readFileSync } from "node:fs";

const document = readFileSync(new URL("../../../docs/openapi.json", import.meta.url), "utf8");
if (!document.includes('"x-repeatable"')) throw new Error("docs/openapi.json marks no route as x-repeatable");
const { paths, components } = JSON.parse(document);

/** Returns the members of an object, or of the items of a list. */
function membersOf({ $ref, properties, allOf = [], oneOf = [], items } = {}) {
  if ($ref) return membersOf(components.schemas[$ref.split("/").at(-1)]);
  return Object.assign({}, properties, ...[...allOf, ...oneOf, items].filter(Boolean).map(membersOf));
}

function namespaceHolder(query, requestBody) {
  const body = membersOf(requestBody?.content["application/json"]?.schema);
  if (query.includes("namespace") || body.namespace) return "";
  return Object.keys(body).find((name) => membersOf(body[name]).namespace);
}

const lines = [];
const holders = [];
for (const [path, methods] of Object.entries(paths)) {
  for (const [lower, operation] of Object.entries(methods)) {
    const { operationId, parameters = [], requestBody, responses } = operation;
    const answers = Object.entries(responses).filter(([status]) => status < 300);
    if (answers.some(([, { content }]) => content && !content["application/json"])) continue;
    const method = lower.toUpperCase();
    const repeatable = method === "GET" || operation["x-repeatable"] === true;
    const query = parameters.filter((parameter) => parameter.in === "query").map(({ name }) => name);
    const route = [method, path, repeatable, ...(requestBody ? [query] : [])];
    lines.push(`  ${operationId}: ${JSON.stringify(route).replaceAll(",", ", ")},`);
    const holder = namespaceHolder(query, requestBody);
    if (holder !== undefined) holders.push(`  ${operationId}: "${holder}",`);
  }
}
console.log(`// Written by \`npm run generate\` from docs/openapi.json.

/** The method, the path, and whether a repeat is safe. A route with a body also lists the names of its query. */
export type Route = readonly [method: string, path: string, repeatable: boolean, query?: readonly string[]];

export const routes = {
${lines.sort().join("\n")}
} satisfies Record<string, Route>;

/** The operations that take a namespace, each with the argument that holds it, or "" if it is an argument itself. */
export const namespaceHolders: Partial<Record<string, string>> = {
${holders.sort().join("\n")}
};`);
