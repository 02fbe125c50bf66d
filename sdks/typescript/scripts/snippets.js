// Makes a module of each example of the manual, below test/docs. There tsc checks them, and docs.test.ts runs them.
// docs/internals/examples.md has the rules. Arguments limit it to those pages.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";

// `import` would first scan the whole compiler for its exports.
const ts = createRequire(import.meta.url)("typescript");

const checkout = new URL("../../../", import.meta.url);
const target = new URL("../test/docs/", import.meta.url);

// examples/tutorial.py, interop/ai.test.ts and interop/nestjs.test.ts run these.
const ELSEWHERE = ["docs/tutorial.md", "docs/agents.md", "docs/recipes/nestjs.md"];

const ENGINE = 'declare const engine: import("leasehold/testing").Engine;';

/** Returns the names that a statement declares, each with the keyword that its import needs. */
function declared(node) {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(declared);
  const parts = [node.importClause, node.namedBindings, ...(node.elements ?? node.name?.elements ?? [])];
  const isType =
    ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node) || ts.isTypeOnlyImportDeclaration(node);
  const own = node.name?.text ? [[node.name.text, isType ? "type " : ""]] : [];
  return [...own, ...parts.filter(Boolean).flatMap(declared)];
}

/** Writes the modules of a page with its line numbers, and `page.json`, which lists what runs and what it prints. */
function write(page) {
  const text = readFileSync(new URL(page, checkout), "utf8").replaceAll("\r", "");
  const blocks = [...text.matchAll(/^```(?:ts|typescript)( no_run)?\n(.*?)^```/gms)];
  const folder = new URL(`${page.replace(/\W/g, "_")}/`, target);
  rmSync(folder, { recursive: true, force: true });
  if (blocks.length === 0) return;
  mkdirSync(folder, { recursive: true });
  const save = (name, content) => writeFileSync(new URL(name, folder), content, { flag: "wx" });
  const modules = [];
  const imports = new Map();
  const runningImports = new Map();
  for (const { 1: noRun, 2: code, index } of blocks) {
    const before = text.slice(0, index);
    const line = before.split("\n").length;
    const file = /^\/\/ ([\w.-]+)\.ts\b/.exec(code)?.[1];
    const module = file ?? `line_${line}`;
    const own = new Map(ts.createSourceFile("a.ts", code, ts.ScriptTarget.Latest, true).statements.flatMap(declared));
    const borrowed = file ? [] : [...new Set(code.match(/\w+/g))].filter((name) => !own.has(name));
    const isHidden = before.lastIndexOf("<!--") > before.lastIndexOf("-->");
    const head = borrowed.map((name) =>
      isHidden && name === "engine" ? ENGINE : (noRun ? imports : runningImports).get(name),
    );
    // The prefix keeps these apart from the example's own exports, which alone another file may import.
    const tail = Array.from(own, ([name, type]) => `${type}${name} as $${name}`);
    const source = `${head.join("")}${"\n".repeat(line)}${code}export { ${tail.join()} };\n`;
    save(`${module}.ts`, source);
    if (module.endsWith(".test")) continue; // Vitest finds it.
    save(`${module}.js`, ts.transpile(source, { target: "ES2023", module: "ESNext", verbatimModuleSyntax: true }));
    for (const [name, type] of own) {
      imports.set(name, `import { ${type}$${name} as ${name} } from "./${module}.js";`);
      if (!noRun) runningImports.set(name, imports.get(name));
    }
    if (!noRun) modules.push(`${module}.js`);
  }
  const code = blocks.map((block) => block[2]).join("");
  const prints = Array.from(code.matchAll(/\/\/ prints: (.*)/g), (found) => found[1]);
  save("page.json", JSON.stringify({ modules, prints, db: /leasehold\.db/.exec(code)?.[0] }));
}

const pages = process.argv.slice(2);
if (pages.length === 0) {
  rmSync(target, { recursive: true, force: true });
  const manual = readdirSync(new URL("docs", checkout), { recursive: true }).map((path) => `docs/${path}`);
  const readmes = ["", "sdks/typescript/", "examples/drivers/", "examples/sentry/"].map((path) => `${path}README.md`);
  pages.push(...readmes, ...manual.filter((path) => path.endsWith(".md")));
}
for (const page of pages) if (!ELSEWHERE.includes(page)) write(page);
