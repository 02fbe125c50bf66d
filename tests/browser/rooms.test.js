// The page of examples/rooms, in two tabs, through a crash of its server.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { inspect, launch, tab } from "./chromium.js";
import { start, until } from "./servers.js";

const browser = await launch();
after(browser.stop);

const PROGRAM = join(dirname(process.env.LEASEHOLD_BINARY), "examples", "rooms");

async function say(page, text) {
  await page.getByLabel("Your message").fill(text);
  await page.getByRole("button", { name: "Send" }).click();
}

async function shows(page, lines) {
  const shown = () => page.getByRole("listitem").allTextContents();
  await until("the lines arrive", async () => (await shown()).length >= lines.length);
  assert.deepEqual(await shown(), lines);
}

test("two members chat, and a line that is typed during a crash arrives once", async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), "leasehold-rooms-"));
  let kill;
  t.after(() => kill().then(() => rmSync(cwd, { recursive: true })));
  const serveAt = (LISTEN) => start(t, PROGRAM, [], { cwd, env: { LISTEN }, spawned: (it) => (kill = it) });
  const url = await serveAt("127.0.0.1:0");

  const [ann, ben] = await Promise.all([tab(t, browser), tab(t, browser)]);
  await ann.goto(`${url}/?room=a%26b&name=Ann`);
  await ben.goto(`${url}/?room=a%26b&name=Ben`);
  await ann.getByText("Here: Ann, Ben").waitFor();
  await say(ann, "<b>hello</b>");
  await shows(ben, ["Ann: <b>hello</b>"]);
  assert.deepEqual(await inspect(ann, join(process.env.PICTURES, "rooms.png")), []);

  await kill();
  await ben.getByText("Reconnecting").waitFor();
  await say(ben, "anyone there?");
  await serveAt(new URL(url).host);
  await shows(ann, ["Ann: <b>hello</b>", "Ben: anyone there?"]);
  await say(ann, "yes");
  await shows(ben, ["Ann: <b>hello</b>", "Ben: anyone there?", "Ann: yes"]);
});
