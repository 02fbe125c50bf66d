// The worker of all programs in this folder, and stand-ins for a shop's services.
import { Permanent, Worker } from "leasehold";

export const worker = new Worker("actors", { slots: 4 });

export const parcels = { isDown: false, sent: new Map<string, string[]>() };

const CATALOGUE: Record<string, { cents: number }> = { tea: { cents: 3 }, cup: { cents: 5 }, piano: { cents: 50 } };

export const price = (items: string[]) => items.reduce((sum, item) => sum + CATALOGUE[item].cents, 0);

export function ship(items: string[], idempotencyKey: string): void {
  if (items.includes("piano")) throw new Permanent("a piano fits no parcel");
  if (parcels.isDown) throw new Error("the parcel service is down");
  parcels.sent.set(idempotencyKey, items);
}
