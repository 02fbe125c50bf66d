// The driver of the scenarios in tests/sdks. It uses only the public API.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { openSync, closeSync } from "node:fs";
import * as leasehold from "leasehold";
import { z } from "zod";
import { at, callActor, methodOf, registerActor, registerOlderActor } from "./driver-actor.js";

const { bytes, child, Client, Permanent, schedule, StepFailed, task, Transient, Wait, Worker } = leasehold;

const KIND = "scenario";
const Count = z.object({ count: z.int() });
const ms = (milliseconds) => (milliseconds == null ? undefined : { milliseconds });
const canonical = (id) => id.replace(/^fp(\d+)-/, "{fp:$1}:");
const write = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
/** Leaves out an option without a value, so that the driver also runs on a release that lacks it. */
const option = (name, value) => (value === undefined ? {} : { [name]: value });
const byName = (members) => Object.entries(members).sort(([a], [b]) => (a < b ? -1 : 1));

const questions = new Map();
let asked = 0;

function ask(question, signal) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    signal?.addEventListener("abort", () => reject(signal.reason));
    questions.set(++asked, resolve);
    write({ ask: asked, ...question });
  });
}

class Return {
  constructor(value) {
    this.value = value;
  }
}

function judge({ refuses = 0, fails = 0, throws = 0, typo = 0, retry_after_ms }, effect, count) {
  if (count <= refuses) throw new Permanent(`${effect}#${count} refuses`);
  if (count <= fails) throw new Transient(`${effect}#${count} fails`, { retryAfter: ms(retry_after_ms) });
  if (count <= throws) throw new RangeError(`${effect}#${count} throws`);
  if (count <= typo) throw new ReferenceError(`${effect}#${count} typo`);
}

function retries({ max_retries, backoff, retryable_categories } = {}) {
  return { retries: max_retries, backoff: ms(backoff?.delay_ms), retryOn: retryable_categories };
}

/** Interprets the lines of a handler. */
class Interpreter {
  constructor(worker, version, ctx) {
    Object.assign(this, { version, ctx });
    this.ask = (question, signal) => ask({ worker, execution: canonical(ctx.id), ...question }, signal);
  }

  async handle(steps, lines) {
    try {
      return await this.lines(steps, lines);
    } catch (error) {
      if (error instanceof Return) return error.value;
      throw error;
    }
  }

  async lines(steps, lines) {
    let values = [];
    for (const line of lines) {
      if ("restart_until" in line) {
        values = [...(await steps.carried([])), ...values];
        if (values.length < line.restart_until) await steps.restart(values);
      } else {
        const name = ["run", ...Object.keys(line)].find((name) => name in line && Object.hasOwn(LINES, name));
        values = values.concat((await LINES[name].call(this, line, steps)) ?? []);
      }
    }
    return values;
  }

  async body(steps, line, step) {
    const effect = line.effect ?? line.run;
    const count = await this.ask({ effect, key: step.idempotencyKey(), step: step.name, attempt: this.ctx.attempt });
    if ("emit" in line) await this.ctx.emit(line.emit);
    if ("gate" in line) await this.ask({ gate: line.gate }, this.ctx.signal);
    await this.handle(steps, line.inner ?? []);
    judge(line, effect, count);
    if ("value" in line) return line.value;
    return "bytes" in line ? "x".repeat(line.bytes) : `${effect}#${count}`;
  }
}

/** Each returns the list of the values that its line adds. */
const LINES = {
  async run(line, steps) {
    const returns = line.as_number ? z.int() : undefined;
    const undo =
      line.undo && ((result) => child(KIND, JSON.parse(JSON.stringify(line.undo).replace("{result}", result))));
    const options = {
      ...retries(line.retry),
      returns,
      undo,
      ...option("undoes", line.undoes),
      ...option("timeout", ms(line.timeout_ms ?? line.limit_ms)),
    };
    return [await steps.run(line.run, (step) => this.body(steps, line, step), options)];
  },
  async load({ load }) {
    this.version = await this.ask({ effect: load });
  },
  async effect(line) {
    judge(line, line.effect, await this.ask({ effect: line.effect, attempt: this.ctx.attempt }));
  },
  abort({ abort }) {
    throw new Permanent(abort);
  },
  async gate({ gate, on_cancel, ignores_cancel, returns_early }) {
    await this.ask({ gate }, ignores_cancel ? undefined : this.ctx.signal).catch(async (error) => {
      if (on_cancel) await this.ask({ effect: on_cancel });
      throw returns_early ? new Return("unfinished") : error;
    });
  },
  async block({ block }) {
    closeSync(openSync(await this.ask({ block })));
  },
  async subprocess({ subprocess: effect }) {
    if ((await this.ask({ effect })) > 1) return;
    const exited = once(spawn("cat"), "exit");
    await this.ask({ gate: effect });
    throw new Error(`the subprocess ended with ${(await exited).join()}`);
  },
  stall(line) {
    void this.ask({ effect: line.stall });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, line.ms);
  },
  async crash({ crash, times }) {
    if ((await this.ask({ effect: crash })) <= times) process.kill(process.pid, "SIGKILL");
  },
  async emit({ emit }) {
    await this.ctx.emit(emit);
  },
  info({ info }) {
    return [this.ctx[info === "retry_count" ? "retryCount" : info]];
  },
  async spend({ spend, tokens, key }) {
    await this.ctx.spend(spend, { tokens }, { key });
  },
  async reserve({ reserve, tokens, settle }) {
    await (await this.ctx.reserve(reserve, { tokens })).settle({ tokens: settle });
  },
  return_bytes(line) {
    throw new Return("x".repeat(line.return_bytes));
  },
  return(line) {
    throw new Return(line.return);
  },
  async sleep(line, steps) {
    await steps.sleep(line.sleep, ms(line.ms) ?? new Date(line.until_ms));
  },
  async spawn(line, steps) {
    await steps.spawn(line.spawn, KIND, line.child, { detached: line.detached, ...startOptions(line) });
  },
  async call(line, steps) {
    return [await steps.call(line.call, line.kind ?? KIND, line.child, line.spread ? { spread: true } : {})];
  },
  async chain(line, steps) {
    await this.ask({ effect: `${line.chain}${line.pages}`, attempt: this.ctx.attempt });
    if (line.pages === 1) return;
    const next = [{ ...line, pages: line.pages - 1, pad: "x".repeat(line.pad_bytes) }];
    if (line.detached) void steps.spawn("next", KIND, next, { detached: true });
    else await steps.call("next", KIND, next);
  },
  async ask(line, steps) {
    return [await steps.ask(line.ask, at(line.key))(methodOf(line), line.do, { undo: line.undo ? "back" : null })];
  },
  async tell(line, steps) {
    await steps.tell(line.tell, at(line.key))(methodOf(line), line.do);
  },
  async all({ all }, steps) {
    return [await steps.all(byName(all).map(([name, lines]) => steps.spawn(name, KIND, lines)))];
  },
  async receive({ receive, topic, timeout_ms, as_number }, steps) {
    const message = await steps.receive(receive, topic, {
      timeout: ms(timeout_ms),
      returns: as_number ? z.int() : undefined,
    });
    return [message === undefined ? "timed out" : message];
  },
  async first({ first, of }, steps) {
    const branches = byName(of).map(([name, rival]) => {
      if ("message" in rival) return [name, steps.message(rival.message)];
      return [name, "timer" in rival ? steps.timer(ms(rival.timer)) : steps.spawn(name, KIND, rival.child)];
    });
    const { name, value } = await steps.first(first, Object.fromEntries(branches));
    return [{ [name]: value ?? null }];
  },
  async approval({ approval, quorum, of, timeout_ms }, steps) {
    const rules = { timeout: ms(timeout_ms) };
    return [(await steps.wait(approval, of ? Wait.quorum(quorum, of, rules) : Wait.approval(rules))).isApproved];
  },
  async parallel({ parallel }, steps) {
    return [await Promise.all(parallel.map((lines) => this.lines(steps, lines)))];
  },
  join({ join }, steps) {
    return this.lines(steps, [{ parallel: join }]);
  },
  async close({ close, topic, as_number }, steps) {
    return [await steps.close(close, topic, { returns: as_number ? z.int() : undefined })];
  },
  busy({ busy }, steps) {
    return steps.busy(this.lines(steps, busy));
  },
  async parity({ parity, then }, steps) {
    const values = await this.lines(steps, parity);
    return values.concat(await this.lines(steps, then[values.at(-1).at(-1) % 2]));
  },
  try({ try: lines, then: [passed, caught], reraises }, steps) {
    return this.lines(steps, lines).then(
      async (values) => values.concat(await this.lines(steps, passed)),
      async (error) => {
        if (!(error instanceof StepFailed)) throw error;
        const values = await this.lines(steps, caught);
        if (reraises) throw error;
        return values;
      },
    );
  },
  async race({ race, then, awaits_losers }, steps) {
    const rivals = race.map((line) => this.lines(steps, [line]));
    const [place, values] = await Promise.race(rivals.map(async (rival, place) => [place, await rival]));
    const arm = await this.lines(steps, then[place]);
    return values.concat(arm, ...(awaits_losers ? await Promise.all(rivals.toSpliced(place, 1)) : []));
  },
  async repeat(line, steps) {
    const rounds = [];
    for (let round = 0; round < line.repeat; round++) {
      rounds.push(this.lines(steps.scope(round), line.do));
      if (!line.at_once) await rounds[round];
    }
    return (await Promise.all(rounds)).flat();
  },
  catch(line, steps) {
    return this.lines(steps, line.catch).catch((error) => {
      if (error instanceof StepFailed) return ["caught"];
      throw error;
    });
  },
  version({ version }, steps) {
    return this.lines(steps, version[this.version]);
  },
};

function register(worker, { worker: name, version, handlers, actors }) {
  if (handlers === "all") {
    if (actors) registerActor(worker, version, (ctx) => new Interpreter(name, version, ctx));
    worker.on(KIND, (lines, steps, ctx) => new Interpreter(name, version, ctx).handle(steps, lines));
    worker.on("plain", (lines, _steps, ctx) => new Interpreter(name, version, ctx).handle(undefined, lines), {
      steps: false,
    });
    worker.on(task("typed", { input: Count }), ({ count }) => count + 1);
    worker.on("hook", async ({ kind, outcome, replays, undos_failed }, _steps, ctx) => {
      const effect = `${kind} ${outcome} ${replays} ${undos_failed}`;
      await ask({ worker: name, execution: canonical(ctx.id), effect });
    });
    worker.on(task("echo", { input: bytes, output: bytes }), (payload) => payload);
    return;
  }
  if (actors) registerOlderActor(worker, handlers === "with_an_older_payload" ? "plain" : "other", Count);
  if (handlers === "with_an_older_payload") {
    worker.on(task(KIND, { input: Count }), () => {}, { steps: true });
    worker.on(task("plain", { input: Count }), () => {}, { steps: false });
    return;
  }
  const plain = async (_lines, _steps, ctx) =>
    void (await ask({ worker: name, execution: canonical(ctx.id), effect: "a plain handler ran" }));
  if (handlers !== "without_the_handler") worker.on(KIND, plain, { steps: false });
  if (handlers !== "without_steps") worker.on("other", () => {}, { steps: true });
}

function toSchedule({ name, payload, every_ms, cron, time_zone, overlap, ...given }) {
  return schedule(name, KIND, payload, {
    every: ms(every_ms),
    cron,
    timeZone: time_zone,
    overlap,
    ...optionsOf(given),
  });
}

const payloadOf = (given) => ("bytes" in given ? Buffer.from(given.bytes, "base64") : given.payload);

function startOptions({ group, delay_ms, start_within_ms, start_by_ms }) {
  return {
    ...option("group", group),
    ...option("delay", ms(delay_ms)),
    ...option("startWithin", ms(start_within_ms)),
    ...option("startBy", start_by_ms && new Date(start_by_ms)),
  };
}

function policyOf({ lane, priority, tags, budget, quota, quota_key, policy = {} }) {
  const { timeout_policy, max_reclaim_count } = policy;
  return {
    ...{ lane, priority, tags, budgets: budget && [budget], quota, quotaKey: quota_key, ...retries(policy) },
    timeout: ms(timeout_policy?.attempt_timeout_ms),
    deadline: ms(timeout_policy?.execution_deadline_ms),
    policy: max_reclaim_count === undefined ? undefined : { max_reclaim_count },
  };
}

/** Returns the options that a submission, a message and a schedule share. */
function optionsOf(given) {
  return {
    ...policyOf(given),
    ...startOptions(given),
    ...option("orderedBy", given.ordered_by),
    ...option("fairKey", given.fair_key),
    ...option("afterFailure", given.after_failure),
  };
}

async function submit(client, given) {
  const { idempotency_key, singleton, replacing, debounce } = given;
  const run = await client.submit(given.kind, payloadOf(given), {
    ...optionsOf(given),
    ...{ idempotencyKey: idempotency_key, singleton, replacing },
    debounce: debounce && { key: debounce.key, wait: ms(debounce.ms), ...option("afterEnd", debounce.after_end) },
    ...option("keepKey", given.keep_key),
  });
  return canonical(run.id);
}

const workers = new Map();

const CALLS = {
  async start_worker(call) {
    const { url, slots, prefetch, lease_ms, grace_ms, lanes, schedules } = call;
    const worker = new Worker(call.worker, {
      url,
      slots,
      prefetch,
      lanes,
      lease: ms(lease_ms),
      grace: ms(grace_ms),
      ...option("stepDefaults", call.step_defaults),
      ...option("onBug", call.on_bug),
    });
    register(worker, call);
    if (schedules) worker.schedules(schedules.owner, schedules.schedules.map(toSchedule));
    workers.set(call.worker, worker);
    if (call.handles_signals) return void worker.run().then(() => process.exit(0));
    // `join_worker` answers with the error.
    await Promise.allSettled([worker.start()]);
  },
  stop_worker: ({ worker }) => void workers.get(worker).stop(),
  join_worker: ({ worker }) => workers.get(worker).join(),
  submit: (call, client) => submit(client, call),
  submit_many: ({ submissions }, client) => Promise.all(submissions.map((given) => submit(client, given))),
  async result(call, client) {
    const run = client.execution(call.execution, task("any", { output: call.bytes ? bytes : undefined }));
    const result = await run.result({ timeout: ms(call.timeout_ms) });
    return call.bytes ? Buffer.from(result).toString("base64") : result;
  },
  status: async (_call, _client, run) => (await run.status()).public_state,
  steps: async (_call, _client, run) => (await run.steps()).map(({ kind }) => kind),
  async follow(_call, _client, run) {
    const attempts = [];
    for await (const item of run.follow())
      if (item.type === "frame") (attempts[item.attempt_index] ??= []).push(item.text);
    return attempts.filter(Boolean);
  },
  async text(_call, _client, run) {
    const transcript = new leasehold.Transcript();
    for await (const item of run.follow()) transcript.add(item);
    return transcript.text;
  },
  send: ({ topic, value, key }, _client, run) => run.send(topic, value, { idempotencyKey: key }),
  approve: ({ step, by }, _client, run) => run.approve(step, { by }),
  reject: ({ step, by }, _client, run) => run.reject(step, { by }),
  cancel: (_call, _client, run) => run.cancel(),
  cancel_all: ({ group }, client) => client.cancelAll({ group, reason: "by the script" }),
  promote: (_call, _client, run) => run.promote(),
  replay: (_call, _client, run) => run.replay(),
  force_replay: ({ replays }, _client, run) => run.replay({ force: true, ifReplays: replays }),
  replay_from: ({ step }, _client, run) => run.replay({ from: step }),
  async flow({ members }, client) {
    const flow = client.flow(KIND);
    const added = new Map();
    for (const member of members) {
      const [after, takes] = [member.after, member.takes].map((names) => names?.map((name) => added.get(name)));
      const options = { ...policyOf(member), after, takes, quorum: member.quorum, cancelRest: false };
      added.set(member.name, flow.add(member.name, member.kind, payloadOf(member), options));
    }
    return Object.fromEntries(Object.entries((await flow.submit()).ids).map(([name, id]) => [name, canonical(id)]));
  },
  put_schedule: async (call, client) => void (await client.putSchedule(toSchedule(call.schedule))),
  pause_schedule: ({ name }, client) => client.pauseSchedule(name),
  resume_schedule: ({ name }, client) => client.resumeSchedule(name),
  trigger_schedule: async ({ name }, client) => void (await client.triggerSchedule(name)),
  delete_schedule: async ({ name }, client) => void (await client.deleteSchedule(name)),
};

const KINDS = {
  Refused: "refused",
  Unreachable: "unreachable",
  OutcomeUnknown: "outcome_unknown",
  StillRunning: "still_running",
  ExecutionFailed: "execution_failed",
};

const clients = new Map();

async function serve(call) {
  try {
    if (!clients.has(call.url)) clients.set(call.url, new Client({ url: call.url }));
    const client = clients.get(call.url);
    if ("actor" in call) return write({ id: call.id, ok: await callActor(call, client, canonical, optionsOf(call)) });
    write({ id: call.id, ok: (await CALLS[call.call](call, client, client.execution(call.execution))) ?? null });
  } catch (error) {
    const { name, message, code, state, reason } = error;
    write({ id: call.id, error: { kind: KINDS[name] ?? "other", message, code, state, reason } });
  }
}

function receive(line) {
  if (!("answer" in line)) return void serve(line);
  questions.get(line.answer)(line.value);
  questions.delete(line.answer);
}

// `readline` would also end a line at U+2028, which JSON allows in a string.
let unfinished = "";
process.stdin
  .setEncoding("utf8")
  .on("data", (chunk) => {
    const lines = chunk.split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop();
    for (const line of lines) receive(JSON.parse(line));
  })
  .on("close", () => process.exit(0));
