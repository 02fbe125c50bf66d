// Copies the manual's snippets to test/docs, where tsc compiles them and the tests run them.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";

const folder = new URL("../test/docs/", import.meta.url);
rmSync(folder, { recursive: true, force: true });
mkdirSync(folder);
writeFileSync(new URL("services.ts", folder), 'export * from "../fixtures/services.js";\n');
for (const page of ["../README.md", "../../../docs/typescript.md"]) {
  for (const [, code] of readFileSync(new URL(page, import.meta.url), "utf8").matchAll(/^```ts\r?\n(.*?)^```/gms)) {
    const name = /^\/\/ ([\w.]+\.ts)\b/.exec(code)?.[1];
    if (!name) throw new Error(`A snippet of ${page} lacks its file's name in its first line:\n${code}`);
    writeFileSync(new URL(name, folder), code, { flag: "wx" });
  }
}
