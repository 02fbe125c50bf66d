// Writes the types of the HTTP API to src/api/schema.ts. The build does this; the file is not committed.
import { readFileSync, writeFileSync } from "node:fs";
import openapiTS, { astToString } from "openapi-typescript";

const document = JSON.parse(readFileSync(new URL("../../../docs/openapi.json", import.meta.url), "utf8"));
for (const operation of Object.values(document.paths).flatMap(Object.values)) {
  // A refusal is thrown, not returned.
  operation.responses = Object.fromEntries(Object.entries(operation.responses).filter(([status]) => status < 300));
}
const types = await openapiTS(document, { defaultNonNullable: false });
writeFileSync(new URL("../src/api/schema.ts", import.meta.url), astToString(types));
