//! Starts worker processes in each language, and is the one in Rust.
//!
//! A payload is a *label*, whose first word names a *gate*: a file that the case creates to let handlers end.
//!
//! | kind | handler |
//! |---|---|
//! | `hold` | Prints `start LABEL`, waits for the gate, prints `end LABEL` and returns the worker's name |
//! | `fail` | Holds, and then fails for good |
//! | `step` | Holds in a step |
//! | `NAME.add` | Counts in the state of an actor, and holds |
//! | `empty` (Rust), `second` (async Python) | Prints `start KIND`, and returns at once or after a second |

use super::Trial;
use crate::Fallible;
use crate::options::OverloadWorker;
use crate::report::line;
use crate::rig::time;
use leasehold::worker::{Json, Payload};
use leasehold::{DurableActor, HandlerError, Me, Method, RemoteWorker, Steps};
use leasehold_services::Program;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;
use std::{env, fs};
use tokio_util::sync::CancellationToken;

pub(super) const RUST: &str = "rust";
pub(super) const PYTHON: &str = "python-async";
const PYTHON_SYNC: &str = "python-sync";
const TYPESCRIPT: &str = "typescript";

/// The workers with an actor, which has their name. A worker of any other name is written in Rust.
pub(super) const LANGUAGES: [&str; 4] = [RUST, PYTHON, PYTHON_SYNC, TYPESCRIPT];

/// The default slots of a worker in Rust.
pub(super) const SLOTS: u32 = 64;

const SDKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sdks");

/// A worker process. Dropping it kills the process.
pub(super) struct Worker {
    pub name: &'static str,
    process: Program,
    /// Holds its gates, and in the end its log.
    folder: PathBuf,
}

impl Worker {
    /// Starts a worker of the node at this port. Python and Node come from `PATH`.
    pub fn start(trial: &Trial, name: &'static str, port: u16, slots: u32, lanes: &[&str]) -> Fallible<Self> {
        let (program, first) = match name {
            PYTHON | PYTHON_SYNC => ("python3".into(), format!("{SDKS}/python/tests/overload_worker.py")),
            TYPESCRIPT => ("node".into(), format!("{SDKS}/typescript/test/fixtures/overload-worker.js")),
            _ => (env::current_exe()?, "overload-worker".to_owned()),
        };
        let folder = tempfile::Builder::new().prefix(&format!("{name}-")).tempdir_in(&trial.folder)?.keep();
        let url = format!("http://127.0.0.1:{port}");
        let arguments = [&first, &url, name, &slots.to_string(), &folder.to_string_lossy()];
        let variables = [("PATH".to_owned(), env::var("PATH")?)];
        let process = Program::start(&program, &[&arguments, lanes].concat(), &variables)?;
        Ok(Self { name, process, folder })
    }

    pub fn open(&self, gate: &str) -> Fallible {
        Ok(fs::write(self.folder.join(gate), "")?)
    }

    /// Counts the printed lines that begin with a text. Fails if the process has ended.
    pub fn count(&self, prefix: &str) -> Fallible<usize> {
        let log = self.process.log();
        if !self.process.is_alive() {
            return Err(format!("the worker {} has ended: {}", self.name, log.lines().last().unwrap_or("")).into());
        }
        Ok(log.lines().filter(|line| line.starts_with(prefix)).count())
    }

    /// Waits until so many printed lines begin with a text.
    pub async fn printed(&self, prefix: &str, count: usize) -> Fallible {
        let patience = time::Patience::default();
        while self.count(prefix)? < count {
            patience.wait_for(&format!("{count} times {prefix:?} from the worker {}", self.name)).await?;
        }
        Ok(())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        drop(fs::write(self.folder.join("worker.log"), self.process.log()));
    }
}

/// Returns the lane of a language's actor.
pub(super) fn actor_lane(name: &str) -> String {
    format!("{}.actors", if name == RUST { "leasehold" } else { name })
}

/// The arguments of this process, if it is a worker.
static ARGS: OnceLock<OverloadWorker> = OnceLock::new();

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u32,
}

impl DurableActor for Counter {
    const NAME: &'static str = RUST;
}

/// Works until the process is killed.
pub(crate) async fn run(args: &OverloadWorker) -> Fallible {
    ARGS.get_or_init(|| args.clone());
    let mut worker = RemoteWorker::new(&args.url, None)?.worker_id(&args.name).slots(args.slots).lanes(&args.lanes);
    if args.name == RUST {
        worker = worker.method(Method::new("add"), add);
    }
    let worker =
        worker.on("hold", plain).on("fail", fail).on("step", step).on("empty", || async { line("start empty") });
    Ok(worker.run(CancellationToken::new()).await?)
}

async fn hold(label: &str) -> Result<String, HandlerError> {
    let args = ARGS.wait();
    let gate = Path::new(label.split(' ').next().unwrap_or_default());
    line(&format!("start {label}"));
    while !args.gates.join(gate).exists() {
        time::pause(Duration::from_millis(200)).await;
    }
    line(&format!("end {label}"));
    Ok(args.name.clone())
}

async fn plain(Payload(label): Payload<String>) -> Result<Json<String>, HandlerError> {
    hold(&label).await.map(Json)
}

async fn fail(Payload(label): Payload<String>) -> Result<(), HandlerError> {
    Err(HandlerError::permanent(format!("rejected by {}", hold(&label).await?)))
}

async fn step(Payload(label): Payload<String>, steps: Steps) -> Result<Json<String>, HandlerError> {
    Ok(Json(steps.run("hold", |_| hold(&label)).await?))
}

async fn add(me: &mut Me<Counter>, label: String) -> Result<String, HandlerError> {
    me.count += 1;
    hold(&label).await
}
