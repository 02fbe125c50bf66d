// With LEASEHOLD_TEST_SAMPLE, runs one test in eight. Those of the manual all run, as it changes without the SDK.
import { beforeEach } from "vitest";

// Vitest reloads this file for each test file, which resets the count.
let position = 0;

beforeEach(({ task, skip }) => {
  const isSampled = "LEASEHOLD_TEST_SAMPLE" in process.env && !task.file.name.endsWith("/docs.test.ts");
  skip(isSampled && position++ % 8 !== 0, "not in the sample");
});
