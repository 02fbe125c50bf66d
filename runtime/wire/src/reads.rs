//! Queries and answers of the reads of executions, attempts and lanes.

use crate::base64::Base64;
use crate::values::Times;
use leasehold_contract::{
    AttemptPage, EngineError, EngineResult, ExecutionContext, ExecutionPage, ExecutionSnapshot, ExecutionStatus,
    LanePage,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId, Namespace};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The response of `describe_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeExecutionAnswer {
    /// The execution with its attempt, lease and tags.
    #[serde(flatten)]
    pub snapshot: ExecutionSnapshot,
    /// The execution's id without braces.
    pub id: String,
    /// The timestamps of this response in RFC 3339 format.
    pub times: Times,
}

/// The response of `read_execution_info`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadExecutionInfoAnswer {
    /// The state with its reason and the progress.
    #[serde(flatten)]
    pub status: ExecutionStatus,
    /// The timestamps of this response in RFC 3339 format.
    pub times: Times,
}

/// The response of `read_execution_context`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadExecutionContextAnswer {
    /// The payload as bytes.
    pub input_payload: Base64,
    /// The payload as JSON, if common parsers can read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub payload_json: Option<Box<RawValue>>,
    /// Selects the handler.
    pub execution_kind: String,
    /// Labels with keys of the form `namespace.name`.
    pub tags: BTreeMap<String, String>,
}

impl TryFrom<ReadExecutionContextAnswer> for ExecutionContext {
    type Error = EngineError;

    fn try_from(context: ReadExecutionContextAnswer) -> EngineResult<Self> {
        Ok(Self {
            input_payload: context.input_payload.decoded("input_payload")?,
            execution_kind: context.execution_kind,
            tags: context.tags,
        })
    }
}

/// The response of `get_execution_namespace`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct GetExecutionNamespaceAnswer {
    /// The tenant.
    pub namespace: Namespace,
}

/// The response of `read_current_attempt_index`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadCurrentAttemptIndexAnswer {
    /// The index of the live or last attempt.
    pub current_attempt_index: AttemptIndex,
}

/// The response of `read_total_attempt_count`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadTotalAttemptCountAnswer {
    /// The number of attempts so far.
    pub total_attempt_count: u32,
}

/// The response of `list_executions`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListExecutionsAnswer {
    /// The executions, in order.
    pub executions: Vec<ExecutionId>,
    /// The same execution ids, written without braces.
    pub ids: Vec<String>,
    /// The cursor of the next page; absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<ExecutionId>,
}

impl From<ListExecutionsAnswer> for ExecutionPage {
    fn from(page: ListExecutionsAnswer) -> Self {
        Self { executions: page.executions, next_cursor: page.next_cursor }
    }
}

/// The query of `read_exec_core_fields`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReadExecCoreFieldsQuery {
    /// The names of the fields, separated by commas.
    pub names: String,
    /// The execution's own, if it is given.
    pub partition: Option<u16>,
}

/// The response of `read_exec_core_fields`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadExecCoreFieldsAnswer(pub BTreeMap<String, Option<String>>);

/// The answer of `list_lanes`.
pub type ListLanesAnswer = LanePage;

/// The answer of `list_attempts`.
pub type ListAttemptsAnswer = AttemptPage;
