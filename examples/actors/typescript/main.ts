// Runs the worker until SIGTERM or Ctrl-C.
import "./cart.js";
import "./limiter.js";
import "./room.js";
import { worker } from "./shared.js";

await worker.run();
