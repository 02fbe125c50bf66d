import sdk from "../../sdks/typescript/eslint.config.js";

// Functions that run in the page use these.
const globals = { window: false, document: false, location: false, EventSource: false, getComputedStyle: false };

export default [...sdk, { languageOptions: { globals } }];
