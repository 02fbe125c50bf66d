// The package `leasehold`: tasks, actors, the client and the worker.
//
// Node and bundlers load a single copy of it, even if you mix `import` and `require`. Next.js loads several copies, but
// you can still share one client, and `instanceof` still works on the SDK's errors.
export {
  type Actor,
  actor,
  type ActorOptions,
  type Address,
  type MessageOptions,
  type Method,
  method,
  type MethodOptions,
  type TellOptions,
} from "./actors/actor.js";
export type { ActorHandle, AskOptions, SendOptions, Snapshot } from "./actors/handle.js";
export type { Me, MethodHandlers, ReminderTime } from "./actors/me.js";
export type { Answer, Arguments, Operation, Wire } from "./api/types.js";
export { type BudgetOptions, Client, type ClientOptions, type SubmitOptions } from "./client/client.js";
export type { QuotaOptions } from "./client/quotas.js";
export type { EventOptions, FeedEvent } from "./client/events.js";
export type { Execution, VoteOptions, WaitOptions } from "./client/execution.js";
export type { Flow, FlowRun, Member, MemberOptions } from "./client/flow.js";
export type { FollowItem, FollowOptions } from "./client/follow.js";
export type { CancelAllOptions } from "./client/groups.js";
export { type Schedule, schedule, type ScheduleOptions } from "./client/schedule.js";
export type { CreateOptions } from "./client/submit.js";
export { Transcript } from "./client/transcript.js";
export { codecUsage, type CodecUsage } from "./codec/census.js";
export { encryption } from "./codec/encryption.js";
export { Codec, type CodecOptions, type Layer } from "./codec/envelope.js";
export { reencrypt, type Reencrypted } from "./codec/rotation.js";
export { folderStore, s3Store, type Store } from "./codec/stores.js";
export { removeUnused } from "./codec/unused.js";
export { bytes, type Json, type Schema } from "./core/codec.js";
export {
  CodecError,
  Delay,
  ExecutionFailed,
  type FailureOptions,
  LeaseholdError,
  OutcomeUnknown,
  Permanent,
  Refused,
  ResultErased,
  StepFailed,
  StillRunning,
  Transient,
  type TransientOptions,
  Unreachable,
} from "./core/errors.js";
export type { Logger } from "./core/log.js";
export { limitId } from "./core/names.js";
export {
  type Backoff,
  type Child,
  child,
  type Failure,
  type Policy,
  type StepDefaults,
  type StepSettings,
  type Task,
  task,
  type TaskLike,
} from "./core/task.js";
export type { Telemetry } from "./core/telemetry.js";
export type { Duration } from "./core/time.js";
export { type Database, postgres, type Query, sqlite, type Transaction } from "./database/drivers.js";
export { createTables, prune } from "./database/fences.js";
export { fromDrizzle, fromKnex, fromPrisma, type Within } from "./database/orms.js";
export type { Spawned, Spawning, SpawnOptions } from "./steps/children.js";
export type { Branch, Won } from "./steps/choice.js";
export type { RunOptions, Step } from "./steps/tries.js";
export type { StepName, Steps } from "./steps/api.js";
export { type QuorumRules, type Resumed, type Signal, Wait, type Waitpoint, type WaitRules } from "./steps/wait.js";
export type { Amounts, Context, Reservation } from "./worker/context.js";
export { currentContext, currentStep, currentSteps } from "./worker/current.js";
export type { Handler, Middleware } from "./worker/handle.js";
export type { CancelReason } from "./worker/lease.js";
export { Worker, type WorkerOptions } from "./worker/worker.js";
