// Runs the worker until SIGTERM or Ctrl-C.
import { worker } from "./order.js";

await worker.run();
