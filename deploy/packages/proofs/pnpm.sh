#!/usr/bin/env bash
# Installs the npm packages in $PACKAGES with pnpm, and runs a task on the server that they bring.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
npm install --prefix "$work/tools" --ignore-scripts --no-audit --no-fund pnpm@12
PATH=$work/tools/node_modules/.bin:$PATH
unset LEASEHOLD_BINARY

mkdir "$work/project"
cd "$work/project"
echo '{}' >package.json
pnpm add --store-dir "$work/store" "$PACKAGES"/*.tgz
node_modules/.bin/leasehold --version

node --input-type=module <<'END'
import assert from "node:assert/strict";
import { Worker } from "leasehold";
import { startEngine } from "leasehold/testing";

const engine = await startEngine();
try {
  await engine.start(new Worker("hello").on("greet", (name) => `Hello, ${name}`));
  const execution = await engine.client.submit("greet", "Ada");
  assert.equal(await execution.result(), "Hello, Ada");
} finally {
  await engine.stop();
}
END
