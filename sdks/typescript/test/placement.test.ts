// How many consecutive creates share a partition.
import { expect, onTestFinished, test, vi } from "vitest";
import { Connection } from "../src/api/connection.js";
import { type Placed, Placement } from "../src/client/placement.js";
import { clock } from "./rig.js";

const PARTITIONS = 1024;

/** A placement in which each run gets a new partition. */
function rig() {
  let draws = 0;
  const random = vi.spyOn(Math, "random").mockImplementation(() => (draws++ % PARTITIONS) / PARTITIONS);
  onTestFinished(() => random.mockRestore());
  const fetch = () => Promise.resolve(Response.json({ partitions: [...Array(PARTITIONS).keys()] }));
  const placement = new Placement(new Connection({ fetch }));

  /** Places requests of these sizes, and returns the lengths of their runs. */
  async function runsOf(...sizes: number[]): Promise<number[]> {
    const lengths = new Map<number | undefined, number>();
    for (const length of sizes) {
      const creates = Array.from({ length }, (): Placed => ({ isFree: true, takesId: false }));
      await placement.place(creates);
      for (const { partition } of creates) lengths.set(partition, (lengths.get(partition) ?? 0) + 1);
    }
    return [...lengths.values()];
  }
  return { runsOf, time: clock() };
}

const repeated = (count: number, value: number) => Array<number>(count).fill(value);

test("a small batch spreads over partitions, and each later request of a large bulk has one", async () => {
  const { runsOf, time } = rig();
  expect(await runsOf(256)).toEqual(repeated(16, 16));
  await runsOf(...repeated(17, 256));
  expect(await runsOf(256, 256)).toEqual([256, 256]);
  expect(await runsOf(...repeated(32, 1))).toEqual([16, 16]);

  time.pass(11_000);
  expect(await runsOf(48)).toEqual([16, 16, 16]);
});
