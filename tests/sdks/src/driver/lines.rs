//! The lines of which a handler's payload consists.

use leasehold_sdk::ids::BudgetId;
use leasehold_sdk::policy::RetryPolicy;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::BTreeMap;

/// One line of a handler.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum Line {
    Plain(Plain),
    Stepped(Stepped),
}

/// A line that needs no steps.
#[derive(Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[rustfmt::skip]
pub enum Plain {
    Effect { effect: String, #[serde(default)] refuses: u64, #[serde(default)] fails: u64, #[serde(default)] throws: u64,
             #[serde(default)] typo: u64 },
    Gate { gate: String, on_cancel: Option<String>, #[serde(default)] returns_early: bool,
           #[serde(default, rename = "ignores_cancel")] _ignores_cancel: bool },
    Abort { abort: String },
    Load { load: String },
    Block { block: String },
    Stall { stall: String, ms: u64 },
    Crash { crash: String, times: u64 },
    Emit { emit: String },
    Info { info: Info },
    Spend { spend: BudgetId, tokens: u64, key: Option<String> },
    Reserve { reserve: BudgetId, tokens: u64, settle: u64 },
    ReturnBytes { return_bytes: usize },
    Return { r#return: Value },
}

/// A line that needs steps.
#[derive(Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[rustfmt::skip]
pub enum Stepped {
    Run(Box<Body>),
    Sleep { sleep: String, ms: u64 },
    SleepUntil { sleep: String, until_ms: i64 },
    Spawn { spawn: String, child: Value, #[serde(default)] detached: bool, delay_ms: Option<u64>, start_within_ms: Option<u64>,
            #[serde(default, deserialize_with = "present")] group: Option<Value> },
    Call { call: String, child: Value, kind: Option<String>, #[serde(default)] spread: bool },
    Chain { chain: String, pages: usize, detached: bool, pad_bytes: usize, #[serde(default, rename = "pad")] _pad: String },
    Ask { ask: String, key: String, method: Option<String>, r#do: Vec<Value>, #[serde(default)] undo: bool },
    Tell { tell: String, key: String, method: Option<String>, r#do: Vec<Value> },
    All { all: BTreeMap<String, Value> },
    Receive { receive: String, topic: String, timeout_ms: Option<u64>, #[serde(default)] as_number: bool },
    First { first: String, of: BTreeMap<String, Rival> },
    Approval { approval: String, quorum: Option<u32>, #[serde(default)] of: Vec<String>, timeout_ms: Option<u64> },
    RestartUntil { restart_until: usize },
    Parallel { parallel: Vec<Vec<Line>> },
    Close { close: String, topic: String, #[serde(default)] as_number: bool },
    Busy { busy: Vec<Line>, #[serde(default, rename = "explicit")] _explicit: bool },
    Join { join: Vec<Vec<Line>> },
    Parity { parity: Vec<Line>, then: [Vec<Line>; 2] },
    Try { r#try: Vec<Line>, then: [Vec<Line>; 2], #[serde(default)] reraises: bool },
    Race { race: Vec<Line>, then: Vec<Vec<Line>>, #[serde(default)] awaits_losers: bool },
    Repeat { repeat: u32, r#do: Vec<Line>, #[serde(default)] at_once: bool },
    Catch { catch: Vec<Line> },
    Version { version: BTreeMap<String, Vec<Line>> },
}

/// A step with a body.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Body {
    pub run: String,
    pub effect: Option<String>,
    pub emit: Option<String>,
    pub gate: Option<String>,
    #[serde(default)]
    pub inner: Vec<Line>,
    #[serde(default)]
    pub refuses: u64,
    #[serde(default)]
    pub fails: u64,
    #[serde(default)]
    pub throws: u64,
    #[serde(default)]
    pub typo: u64,
    #[serde(default)]
    pub retry_after_ms: u64,
    #[serde(default, deserialize_with = "present")]
    pub value: Option<Value>,
    pub bytes: Option<usize>,
    #[serde(default)]
    pub as_number: bool,
    pub retry: Option<RetryPolicy>,
    #[serde(alias = "limit_ms")]
    pub timeout_ms: Option<u64>,
    pub undo: Option<Value>,
    pub undoes: Option<String>,
}

/// Reads `null` as a value.
pub(crate) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// A branch of `first`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rival {
    Message(String),
    Timer(u64),
    Child(Value),
}

/// A part of the task.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Info {
    Kind,
    Tags,
    Group,
    RetryCount,
}
