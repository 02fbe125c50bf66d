// The worker for tests. It kills itself once a kind's handler has returned for the nth time, before that is stored.
import { worker } from "./shared.js";

const [kind, nth] = process.argv.slice(2);
let returns = 0;

worker.use(async (ctx, next) => {
  const result = await next();
  if (ctx.kind === kind && ++returns === Number(nth)) process.kill(process.pid, "SIGKILL");
  return result;
});
await import("./main.js");
