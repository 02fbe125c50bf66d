// The workflows of `temporal.js`, which its worker bundles for a sandbox.

import { proxyActivities, proxyLocalActivities } from "@temporalio/workflow";

const OPTIONS = { startToCloseTimeout: "30s" };

/**
 * Returns the length of its text.
 * @param {{ text: string }} data
 * @param {number} steps
 * @param {boolean} local
 */
export async function ten(data, steps, local) {
  const { body } = local ? proxyLocalActivities(OPTIONS) : proxyActivities(OPTIONS);
  for (let step = 0; step < steps; step += 1) await body(step);
  return data.text.length;
}
