// Stand-ins for a warehouse, a bank and a carrier. Like real ones, they ignore a repeat of an idempotency key.

/** All that has happened, by key. */
export const ledger = new Map<string, string>();

function once(key: string, entry: string): Promise<string> {
  if (!ledger.has(key)) ledger.set(key, entry);
  return Promise.resolve(key);
}

async function reverse(key: string): Promise<null> {
  await once(`undo ${key}`, `undo ${ledger.get(key)}`);
  return null;
}

export const stock = {
  reserve: (item: string, key: string) => once(key, `reserve ${item}`),
  release: reverse,
};

export const bank = {
  charge: (cents: number, key: string) => once(key, `charge ${cents}`),
  refund: reverse,
};

export const carrier = {
  serves: (address: string) => address !== "the moon",
  send: (address: string, key: string) => once(key, `ship to ${address}`).then(() => `parcel for ${address}`),
};
