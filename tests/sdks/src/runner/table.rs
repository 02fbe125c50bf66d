//! Reads the scenarios.

use super::Verdict;
use super::throttle::Throttler;
use crate::driver::present;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The members of a call.
pub type Members = Map<String, Value>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// Begins with the name of its file, once it is read.
    pub name: String,
    /// It tests behaviour that the last release lacks, so `--older` omits it.
    #[serde(default)]
    pub needs_current_sdks: bool,
    /// Members of each `submit`.
    #[serde(default)]
    pub submission: Members,
    /// Members of each `start_worker`.
    #[serde(default)]
    pub worker: Members,
    /// The payload, which the driver interprets.
    #[serde(default)]
    pub handler: Value,
    /// The source of a burst of 429s on every route.
    pub throttled_by: Option<Throttler>,
    pub script: Vec<Action>,
    /// The script as it is written.
    #[serde(skip)]
    pub written: Value,
    /// The facts to wait for in place of `expect`, so that a wrong outcome fails without a wait.
    pub until: Option<Expected>,
    pub expect: Expected,
}

impl Scenario {
    pub fn is_mixed(&self) -> bool {
        self.script.iter().any(|action| matches!(action, Action::Switch))
    }

    pub fn needs_a_file(&self) -> bool {
        self.script.iter().any(|action| matches!(action, Action::RestartNode | Action::Outage { .. }))
    }
}

/// One line of a script.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    Submit,
    SubmitWith(Members),
    Call(Box<Call>),
    Begin(Box<Call>),
    Finish,
    Send(Members),
    Approve(String),
    Reject(String),
    Cancel,
    Promote,
    Replay,
    ReplayFrom(String),
    TurnTo(String),
    NameRun(String),
    Post { path: String, body: Value },
    Edit { actor: String, state: Value, schema: Option<u32> },
    StartWorker,
    StartStranger(String),
    BeginStop,
    StopWorker,
    StartToFail(Value),
    KillWorker,
    PauseWorker,
    ResumeWorker,
    Deploy(u32),
    Switch,
    RestartNode,
    Outage { ms: u64, opens: String },
    Fault(Fault),
    Reach(String),
    Open(String),
    Pass(u64),
    PassLeases(u64),
    Renewal,
    RefusedRenewal,
    Expect(Box<Expected>),
    Until(Box<Expected>),
}

/// A call of the client, and its answer.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call {
    pub name: String,
    #[serde(default)]
    pub with: Members,
    #[serde(default, deserialize_with = "present")]
    pub ok: Option<Value>,
    /// The errors of which it must return one.
    #[serde(default)]
    pub errors: Vec<Value>,
    /// It may also succeed.
    #[serde(default)]
    pub or_ok: bool,
}

/// A fault that the proxy applies to the next request of a route.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Fault {
    LoseRequest(String),
    LoseAnswer(String),
    /// Loses the answer once this gate is open.
    HoldAnswer(String, String),
    Refuse(String, u16),
}

impl Fault {
    pub fn route(&self) -> &str {
        let (Self::LoseRequest(route) | Self::LoseAnswer(route) | Self::HoldAnswer(route, _) | Self::Refuse(route, _)) =
            self;
        route
    }
}

/// Facts about the submitted execution and the world. An absent one is not compared.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expected {
    pub all_ended: Option<bool>,
    pub state: Option<String>,
    pub states: Option<BTreeMap<String, String>>,
    #[serde(default, deserialize_with = "present")]
    pub result: Option<Value>,
    pub reason: Option<String>,
    pub category: Option<String>,
    pub attempts: Option<usize>,
    pub executions: Option<usize>,
    pub effects: Option<Vec<String>>,
    pub counts: Option<BTreeMap<String, usize>>,
    pub only: Option<BTreeMap<String, [usize; 2]>>,
    pub order: Option<[String; 2]>,
    pub most_at_gates: Option<BTreeMap<String, usize>>,
    pub distinct_keys: Option<usize>,
    pub keys: Option<Vec<usize>>,
    pub journal: Option<Vec<String>>,
    pub misused: Option<bool>,
    pub children: Option<BTreeMap<String, String>>,
    pub explain: Option<String>,
    pub frames: Option<Value>,
    pub text: Option<Value>,
    pub items: Option<Members>,
    pub reads: Option<Members>,
}

/// Reads all files of a folder, in the order of their names.
pub fn read(folder: &Path) -> Verdict<Vec<Scenario>> {
    let paths = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<_> = paths.map_err(|error| format!("{}: {error}; give --root", folder.display()))?;
    paths.sort();
    let mut all = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let unreadable = |error| format!("{}: {error}", path.display());
        let some: Vec<Scenario> = serde_json::from_str(&text).map_err(unreadable)?;
        let written: Vec<Value> = serde_json::from_str(&text).map_err(unreadable)?;
        let file = path.file_stem().unwrap_or_default().display();
        for (one, mut written) in some.into_iter().zip(written) {
            all.push(Scenario { name: format!("{file}/{}", one.name), written: written["script"].take(), ..one });
        }
    }
    Ok(all)
}
