import base from "../vitest.config.js";

export default { test: { ...base.test, dir: ".", include: ["*.test.ts"] } };
