//! Samples of the commands of the catalogue of tasks, and of their answers.

use super::sample::{filled, structs};
use leasehold_core::catalogue::{
    DeclareTasks, DeclineOutcome, DeclineTask, Handlers, TaskDeclaration, TaskDeclined, TasksDeclared,
};
use leasehold_core::command::{AwaitHandler, ExpireDeclaration};

structs! {
    AwaitHandler { call handlers }
    ExpireDeclaration { key }
}

filled! {
    draw;
    DeclareTasks = Self::new(draw.any()) => { namespace actors }
    TaskDeclaration = Self::new("", draw.any()) => { execution_kind description priority policy payload_schema }
    TasksDeclared = Self::default() => { written warnings }
    DeclineTask = Self::new(draw.any(), draw.any()) => { patience_ms }
    Handlers = Self::default() => { is_declared is_served elsewhere }
    DeclineOutcome = if draw.any() { Self::Waits } else { Self::Failed } => {}
    TaskDeclined = serde_json::from_str(r#"{"outcome": "waits", "is_first": true, "reason": ""}"#).unwrap() => {
        outcome is_first reason delay_until
    }
}
