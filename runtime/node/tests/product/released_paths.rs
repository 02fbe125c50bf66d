//! Imports every name that 0.5.0 had at the crate's root. Most are hidden there now, but must keep compiling.

#![expect(deprecated, reason = "released programs import KeyedActor")]
#![expect(unused_imports, reason = "the test is that they resolve")]

use leasehold::{
    ActorAddress, ActorContext, ActorHandle, ActorHandler, ActorMessage, ActorOptions, ActorTask, Actors, Address,
    Answer, AskError, Asked, Branch, Call, Cancel, CancelAll, CatchUp, Child, Client, Context, CursorRolledBack,
    CursorTooOld, DEFAULT_LANE, Data, DrainReport, Durability, DurableActor, EngineError, EngineHandle, EngineOptions,
    ErrorContext, EventCursor, EventFamily, EventStream, EventView, Failure, FailureClass, FenceOf, FindExecution,
    FleetControl, FleetHealth, FleetOptions, FleetReport, FleetState, FleetStatus, FleetView, Flow, FollowItem, Frame,
    Frames, FromCall, Halt, HandlerContext, HandlerError, HandlerOutcome, Hook, HookError, How, HttpApi, IntoHandler,
    IntoOutcome, Issued, Json, KeyedActor, Me, MemoryStore, Message, Method, Next, Node, NodeBuilder, Notice, OnBug,
    OnError, OnFailure, OnSatisfied, Outcome, Overlap, Payload, PayloadBytes, PostgresOptions, Received, RedisOptions,
    Rejection, Remind, RemoteClient, RemoteError, RemoteWorker, Reserved, Resumed, SLOTS_MAX, Schedule, ScheduleHandle,
    ScheduleOutcome, ScheduledExecution, ScheduledFlow, ScheduledMember, ShutdownReport, Signal, SilentNode, Spawned,
    SpawnedTask, Spend, SpendError, SqliteOptions, Step, StepDefaults, StepFailed, Steps, Submission, Submitted,
    SubmittedFlow, Subscribe, Subscription, Synchronous, Task, TaskDef, TaskError, TaskHandle, TaskHandler, TaskInfo,
    TaskOptions, TimeoutBehavior, Trace, TraceBridge, TraceContext, Transcript, Upstreams, Wait, WaitpointKey, Waits,
    Won, Worker, WorkerBuilder, WorkerRuntime, category, client, cluster, codec, contract, dashboard, durable, embed,
    event, forward_events, health_check, http_defaults, http_extras, http_metrics, ids, policy, postgres_inbox,
    readiness_check, remote, runtime, set_trace_bridge, sqlite_inbox, state, steps, store_move, testing, time,
    transact, waits, worker,
};
