//! Code that must not compile. `sdk/diagnostics.rs` expects the text after each marker in that line's error.

use leasehold_sdk::*;
use std::rc::Rc;
use std::time::Duration;

const LENGTH: TaskDef<String, u32> = TaskDef::new("length");

struct NotAnError;

async fn bare_argument(_: u32) {}

async fn borrowed_argument(_: &str) {}

async fn five_arguments(_: TaskInfo, _: Cancel, _: Frames, _: Trace, _: Steps) {}

async fn holds_rc<T>(_: T) {
    let shared = Rc::new(1);
    std::future::ready(()).await;
    drop(shared);
}

fn untyped_handlers(worker: fn() -> WorkerBuilder) {
    worker().on("a", bare_argument); //~ `Payload<T>`
    worker().on("a", borrowed_argument); //~ by value
    worker().on("a", five_arguments); //~ at most 4 arguments
    worker().on("a", holds_rc::<Cancel>); //~ future must be `Send`
    worker().on("a", || ()); //~ must be an async function
    worker().on("a", async || 1_u32); //~ `Json<T>`
    worker().on("a", async |_: Payload<NotAnError>| ()); //~ `Deserialize`
    worker().on("a", async || Err::<(), _>(NotAnError)); //~ convert into `HandlerError`
}

fn typed_handlers(worker: fn() -> WorkerBuilder) {
    worker().task(LENGTH, async |_: String, _: Steps| 1_u32);
    worker().task(LENGTH, bare_argument); //~ must take its input, `String`
    worker().task(LENGTH, async |_: Payload<String>| 1_u32); //~ without `Payload`
    worker().task(LENGTH, async |_: String, _: u8| 1_u32); //~ `u8` is not an extractor
    worker().task(LENGTH, async |_: String| true); //~ returns `bool`, but the output of its task is `u32`
    worker().task(LENGTH, async |_: String| Err::<u32, _>(NotAnError)); //~ convert into `HandlerError`
    worker().task(LENGTH, |_: String| 1_u32); //~ `u32` is not a future
}

fn typed_handler_that_is_not_send(worker: WorkerBuilder) {
    worker.task(TaskDef::<u8>::new("a"), holds_rc::<u8>); //~ has type `Rc<i32>` which is not `Send`
}

async fn callers(client: Client, steps: Steps, schedule: Schedule, text: &String) {
    let task = client.submit_task(LENGTH, text).priority(1).await.unwrap();
    let _: bool = task.result(Duration::MAX).await.unwrap(); //~ expected `bool`, found `u32`
    let _: bool = steps.call_task("a", LENGTH, text).await.unwrap(); //~ expected `bool`, found `u32`
    client.submit_task(LENGTH, &true); //~ expected `&String`, found `&bool`
    steps.spawn_task("a", LENGTH, &true); //~ expected `&String`, found `&bool`
    schedule.submit_task(LENGTH, &true); //~ expected `&String`, found `&bool`
    LENGTH.child(&true); //~ expected `&String`, found `&bool`
    LENGTH.after_failure(&LENGTH); //~ expected `&TaskDef<Failure, _>`
}
