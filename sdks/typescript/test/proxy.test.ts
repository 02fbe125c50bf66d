// The option `proxy`. Only the mock proxy knows the server's port, so a request that goes round it fails.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, request } from "node:http";
import { type AddressInfo, connect, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { Client, Unreachable } from "leasehold";
import { expect, onTestFinished, test, vi } from "vitest";
import { engine, folder, mock, until, worker } from "./rig.js";

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

const relay = (socket: Socket, port: number) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});

/** Starts a server behind a proxy that wants a password. `seen.bytes` is what the server has received. */
async function behindProxy(scheme: string, name = "IP:127.0.0.1") {
  const e = await engine();
  const cwd = folder();
  const seen = { bytes: "", tunnels: 0 };
  const port = Number(new URL(e.url).port);
  const url = (await mock((_, response) => response.destroy())).replace("http", scheme);
  const make = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key -out cert";
  execFileSync("openssl", [...make.split(" "), "-addext", `subjectAltName=${name}`], { cwd, stdio: "pipe" });
  const [key, cert] = ["key", "cert"].map((file) => readFileSync(join(cwd, file)));
  const note = (chunk: Buffer) => (seen.bytes += chunk.toString());
  const tlsPort = await listen(createTlsServer({ key, cert }, (socket) => relay(socket.on("data", note), port)));
  const admits = ({ headers }: IncomingMessage) =>
    headers["proxy-authorization"] === `Basic ${btoa("ann:p@ss")}` && headers.host === new URL(url).host;
  const server = createServer((incoming, response) => {
    if (!admits(incoming) || !incoming.url!.startsWith(url)) return response.writeHead(407).end();
    const { method, headers } = incoming;
    const onward = request(incoming.url!.replace(url, e.url), { method, headers, agent: false });
    onward.on("response", (answer) => answer.pipe(response.writeHead(answer.statusCode!, answer.headers)));
    incoming.on("data", note).pipe(onward.on("error", () => response.destroy()));
    response.on("close", () => onward.destroy());
  }).on("connect", (incoming, socket: Socket) => {
    if (!admits(incoming) || incoming.headers.authorization) return socket.end("HTTP/1.1 407 No\r\n\r\n");
    seen.tunnels++;
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    relay(socket, tlsPort);
  });
  const proxy = `http://ann:p%40ss@127.0.0.1:${await listen(server)}`;
  return { seen, options: { url, proxy, caFile: join(cwd, "cert") } };
}

test.for(["http", "https"])("a client, a worker and its keeper reach %s through the proxy", async (scheme) => {
  const { seen, options } = await behindProxy(scheme);
  const client = new Client(options);
  const run = await client.submit("hold");
  await run.status();
  expect(seen.tunnels).toBe(scheme === "https" ? 1 : 0);
  // A short lease would leave the keeper only a second for its tunnel and its handshake.
  const w = worker(options);
  await w.on("hold", () => until(() => expect(seen.bytes).toContain('"renew"')).then(() => "held")).start();
  expect(await run.result()).toBe("held");
  expect(w.lines.join() + seen.bytes).not.toMatch(/cannot reach|proxy-authorization/);
});

test.for(["http", "https"])("a wrong password for %s is named, and the submit has had no effect", async (scheme) => {
  const { options } = await behindProxy(scheme);
  const submit = new Client({ ...options, proxy: options.proxy.replace("p%40ss", "100%") }).submit("t");
  await expect(submit).rejects.toThrow(Unreachable);
  await expect(submit).rejects.toThrow("the proxy returned HTTP 407; check the user and password");
});

test("the server's certificate is verified in a tunnel", async () => {
  const { seen, options } = await behindProxy("https", "DNS:localhost");
  await expect(new Client(options).submit("t")).rejects.toThrow("does not match certificate");
  await expect(new Client({ ...options, caFile: undefined }).submit("t")).rejects.toThrow(/self.signed/);
  expect(seen.bytes).toBe("");
});

test("an unusable proxy is refused without its password, and the environment names none", async () => {
  const { url } = await engine();
  const proxy = await mock((_, response) => response.destroy());
  for (const wrong of ["ann:hidden@", "socks5://ann:hidden@", ""].map((start) => proxy.replace("http://", start))) {
    await expect(new Client({ url, proxy: wrong }).submit("t")).rejects.toThrow(/^The proxy option must(?!.*hidden)/);
  }
  await expect(new Client({ url, proxy, fetch }).submit("t")).rejects.toThrow("not supported with a custom fetch");
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("HTTP_PROXY", proxy);
  await expect(new Client({ url, proxy: "" }).submit("t")).resolves.toBeDefined();
});
