#!/usr/bin/env node
// Runs the server's binary with the same arguments, streams, signals and exit code.
import { spawn } from "node:child_process";
import { findBinary, unusable } from "../dist/binary.js";

function fail(error) {
  console.error(`leasehold: ${error.message}`);
  process.exit(1);
}

try {
  const binary = findBinary();
  const child = spawn(binary, process.argv.slice(2), { stdio: "inherit" });
  const signals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];
  for (const signal of signals) process.on(signal, () => child.kill(signal));
  child.on("error", (error) => fail(unusable(binary, error)));
  // A SIGKILL cannot be passed on. It closes the input of this shell, which then kills the binary.
  const words = ["-c", 'read -r line || kill -KILL "$0"', String(child.pid)];
  const guard = spawn("/bin/sh", words, { stdio: ["pipe", "ignore", "ignore"], detached: true });
  // An image without a shell has no guard, and its container ends all processes together.
  guard.on("error", () => {}).stdin.on("error", () => {});
  child.on("exit", (code, signal) => {
    guard.kill("SIGKILL");
    for (const signal of signals) process.removeAllListeners(signal);
    process.exitCode = code ?? 1;
    if (signal) process.kill(process.pid, signal);
  });
} catch (error) {
  fail(error);
}
