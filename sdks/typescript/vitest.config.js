import { defineConfig } from "vitest/config";

// The tests run the built package, as a user would. The limits only end a test that hangs.
export default defineConfig({
  test: {
    dir: "test",
    isolate: false,
    setupFiles: [`${import.meta.dirname}/test/sample.ts`],
    testTimeout: 120_000,
    hookTimeout: 120_000,
    server: { deps: { external: [/\/dist\//] } },
  },
});
