import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";
import documented from "./scripts/documented.js";

export default defineConfig(
  { ignores: ["dist", "src/api/schema.ts", "src/worker/keeper-request-source.ts", "test/docs", "interop"] },
  js.configs.recommended,
  {
    rules: {
      "no-restricted-syntax": [
        "error",
        ...[
          "VariableDeclarator[id.type='ArrayPattern'][init.type='ArrayExpression']",
          "VariableDeclarator[id.type='ArrayPattern'][init.expression.type='ArrayExpression']",
          "AssignmentExpression[left.type='ArrayPattern'][right.type='ArrayExpression']",
        ].map((selector) => ({ selector, message: "Write one assignment a line. Swap through a named value." })),
      ],
    },
  },
  {
    files: ["**/*.ts"],
    extends: [ts.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: { "@typescript-eslint/no-unused-vars": ["error", { ignoreRestSiblings: true, argsIgnorePattern: "^_" }] },
  },
  {
    files: ["src/**/*.ts"],
    rules: {
      "no-restricted-globals": [
        "error",
        ...["setTimeout", "clearTimeout", "setInterval", "clearInterval", "setImmediate", "performance"].map(
          (name) => ({ name, message: "Import it from core/timers.js, which a test cannot fake." }),
        ),
      ],
    },
  },
  {
    files: ["src/{index,ai,browser,testing}.ts"],
    plugins: { leasehold: { rules: { documented } } },
    rules: { "leasehold/documented": "error" },
  },
  {
    files: ["**/*.js"],
    languageOptions: {
      globals: Object.fromEntries(Object.getOwnPropertyNames(globalThis).map((name) => [name, false])),
    },
  },
);
