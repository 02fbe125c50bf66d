//! Starts the processes of drivers, and talks to them.

use super::world::World;
use super::{Options, Verdict};
use futures::future::BoxFuture;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::fmt;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{mpsc, oneshot};

/// The most lines of a log that a report shows.
const LOG_LINES: usize = 60;

/// The most characters that a log keeps of a line.
const LINE_CHARS: usize = 1_000;

/// An SDK, or one of the two styles of the Python SDK.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, clap::ValueEnum)]
#[expect(missing_docs, reason = "the names are those of the command line")]
pub enum Language {
    Rust,
    Python,
    Asyncio,
    Typescript,
}

impl Language {
    /// Returns its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::Python => "python",
            Self::Asyncio => "asyncio",
            Self::Typescript => "typescript",
        }
    }
}

/// A driver program, from this source tree or from that of `--older`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Driver {
    /// Its SDK.
    pub language: Language,
    /// True if it belongs to an earlier release.
    pub is_older: bool,
}

impl Driver {
    /// Returns the driver of an earlier release.
    pub const fn older(language: Language) -> Self {
        Self { language, is_older: true }
    }

    /// Returns the command that starts it from a source tree.
    pub fn command(self, root: &Path, python: &Path) -> std::io::Result<Command> {
        let script = root.join("sdks/python/tests/driver.py");
        let (program, args) = match self.language {
            Language::Rust if self.is_older => (root.join("target/debug/sdks"), vec!["driver".into()]),
            Language::Rust => (std::env::current_exe()?, vec!["driver".into()]),
            Language::Python => (python.into(), vec![script, "blocking".into()]),
            Language::Asyncio => (python.into(), vec![script, "asyncio".into()]),
            Language::Typescript => ("node".into(), vec![root.join("sdks/typescript/test/driver.js")]),
        };

        let mut command = Command::new(program);
        // With a thread for each core, blocking Rust handlers would delay nothing on a large machine.
        command.args(args).env("TOKIO_WORKER_THREADS", "2").process_group(0);
        if self.is_older {
            command.env("PYTHONPATH", root.join("sdks/python/src"));
        }
        Ok(command)
    }
}

impl From<Language> for Driver {
    fn from(language: Language) -> Self {
        Self { language, is_older: false }
    }
}

impl fmt::Display for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_older { "older " } else { "" }, self.language.name())
    }
}

/// The lines that something has written.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    /// Adds a line.
    pub fn push(&self, line: impl ToString) {
        self.0.lock().unwrap().push(line.to_string().chars().take(LINE_CHARS).collect());
    }

    /// Keeps the lines of a pipe until it closes.
    pub fn collect(&self, pipe: impl AsyncRead + Send + Unpin + 'static) {
        let (log, mut lines) = (self.clone(), BufReader::new(pipe).split(b'\n'));
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_segment().await {
                log.push(String::from_utf8_lossy(&line));
            }
        });
    }

    /// Returns the lines that contain a text.
    pub fn lines_with(&self, part: &str) -> Vec<String> {
        self.0.lock().unwrap().iter().filter(|line| line.contains(part)).cloned().collect()
    }

    /// Removes all lines, and returns the last ones.
    pub fn take(&self) -> String {
        let lines = std::mem::take(&mut *self.0.lock().unwrap());
        lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
    }
}

/// The receiver of a driver's questions.
pub trait Outside: Send + Sync {
    /// Records a question at once, and returns the wait for its answer.
    fn answer(&self, question: &Value) -> BoxFuture<'static, Value>;

    /// Learns that the handler no longer waits for an answer.
    fn abandon(&self, _question: &Value) {}
}

/// The `ok` or the `error` of a call.
pub type Answer = Result<Value, Value>;

/// A driver's process. Dropping it kills it.
pub struct Process {
    /// The driver that it runs.
    pub driver: Driver,
    /// Its stderr.
    pub log: Log,
    child: Child,
    link: Arc<Link>,
}

struct Link {
    input: mpsc::UnboundedSender<Value>,
    next: AtomicU64,
    /// The calls without an answer. None once the process has ended.
    open: Mutex<Option<HashMap<u64, oneshot::Sender<Answer>>>>,
    world: Mutex<Arc<dyn Outside>>,
}

impl Process {
    /// Starts a driver from the source tree that the options name.
    pub fn start(driver: impl Into<Driver>, options: &Options, world: Arc<dyn Outside>) -> Verdict<Self> {
        let driver = driver.into();
        let root = options.older.as_ref().filter(|_| driver.is_older).unwrap_or(&options.root);
        Self::spawn(driver, driver.command(root, &options.python).map_err(|error| error.to_string())?, world)
    }

    /// Starts a driver with a command from [`Driver::command`].
    pub fn spawn(driver: Driver, mut command: Command, world: Arc<dyn Outside>) -> Verdict<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| format!("the driver {driver} does not start: {error}"))?;
        let (log, (input, lines)) = (Log::default(), mpsc::unbounded_channel());
        let open = Mutex::new(Some(HashMap::new()));
        let link = Arc::new(Link { input, next: AtomicU64::default(), open, world: Mutex::new(world) });
        log.collect(child.stderr.take().expect("it is piped"));
        tokio::spawn(write(child.stdin.take().expect("it is piped"), lines));
        tokio::spawn(read(child.stdout.take().expect("it is piped"), link.clone(), log.clone()));
        Ok(Self { driver, log, child, link })
    }

    /// Sends a call at once, and returns the wait for its answer.
    pub fn call(&self, name: &str, mut members: Value) -> impl Future<Output = Verdict<Answer>> + use<> {
        let (id, (waiter, answer)) = (self.link.next.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        if let Some(open) = &mut *self.link.open.lock().unwrap() {
            open.insert(id, waiter);
        } else {
            drop(waiter);
        }
        (members["id"], members["call"]) = (id.into(), name.into());
        self.link.send(members);
        async { answer.await.map_err(|_| "the driver has ended".to_owned()) }
    }

    /// Returns true once the process has closed its output.
    pub fn has_ended(&self) -> bool {
        self.link.open.lock().unwrap().is_none()
    }

    /// Waits until the process ends by itself.
    pub async fn exit(&mut self) -> Verdict {
        self.child.wait().await.map(drop).map_err(|error| format!("waiting for the driver failed: {error}"))
    }

    /// Sends SIGTERM to the process and its subprocesses.
    pub fn terminate_group(&self) -> Verdict {
        let group = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed())).ok_or("the driver has ended")?;
        kill_process_group(group, Signal::TERM).map_err(|error| format!("the driver cannot be signalled: {error}"))
    }

    /// Kills the process, and waits for its end.
    pub async fn kill(&mut self) -> Verdict {
        self.child.kill().await.map_err(|error| format!("the driver cannot be killed: {error}"))
    }
}

impl Link {
    fn send(&self, message: Value) {
        // The reader notices the end of the process.
        _ = self.input.send(message);
    }
}

async fn write(mut input: ChildStdin, mut messages: mpsc::UnboundedReceiver<Value>) -> std::io::Result<()> {
    while let Some(message) = messages.recv().await {
        input.write_all(format!("{message}\n").as_bytes()).await?;
    }
    Ok(())
}

async fn read(output: ChildStdout, link: Arc<Link>, log: Log) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let mut message: Value = serde_json::from_str(&line).unwrap_or_default();
        let waiter = |id| link.open.lock().unwrap().as_mut()?.remove(&id);
        if message["abandoned"] == true {
            link.world.lock().unwrap().abandon(&message);
        } else if let Some(number) = message["ask"].as_u64() {
            let (value, link) = (link.world.lock().unwrap().answer(&message), link.clone());
            tokio::spawn(async move { link.send(json!({"answer": number, "value": value.await})) });
        } else if let Some(waiter) = message["id"].as_u64().and_then(waiter) {
            let error = message.get_mut("error").map(Value::take);
            // The script may have stopped waiting.
            _ = waiter.send(error.map_or_else(|| Ok(message["ok"].take()), Err));
        } else {
            log.push(format!("this line breaks the contract: {line}"));
            break;
        }
    }
    link.open.lock().unwrap().take();
}

/// The processes that no scenario uses now. A start costs more than most scenarios.
pub(super) struct Pool<'a> {
    options: &'a Options,
    idle: Mutex<HashMap<Driver, Vec<Process>>>,
}

impl<'a> Pool<'a> {
    pub fn new(options: &'a Options) -> Self {
        Self { options, idle: Mutex::default() }
    }

    /// Returns a process whose questions go to this world.
    pub fn take(&self, driver: Driver, world: &Arc<World>) -> Verdict<Process> {
        let idle = self.idle.lock().unwrap().get_mut(&driver).and_then(Vec::pop);
        let Some(process) = idle else { return Process::start(driver, self.options, world.clone()) };
        *process.link.world.lock().unwrap() = world.clone();
        process.log.take();
        Ok(process)
    }

    pub fn put(&self, process: Process) {
        self.idle.lock().unwrap().entry(process.driver).or_default().push(process);
    }
}
