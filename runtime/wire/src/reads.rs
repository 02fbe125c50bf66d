//! Queries and answers of the reads of executions, attempts and lanes.

use crate::base64::Base64;
use crate::fields;
use crate::payload::as_json;
use crate::request::{Request, Route};
use crate::values::{PageQuery, Times, only_field};
use leasehold_contract::{
    EngineError, EngineResult, ExecutionContext, ExecutionPage, ExecutionSnapshot, ExecutionStatus,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, Namespace};
use leasehold_core::time::Rfc3339;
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

impl From<ExecutionSnapshot> for DescribeExecutionAnswer {
    fn from(snapshot: ExecutionSnapshot) -> Self {
        let times = Times {
            created_at: Some(Rfc3339(snapshot.created_at)),
            last_mutation_at: Some(Rfc3339(snapshot.last_mutation_at)),
            ..Times::default()
        };
        Self { id: snapshot.execution_id.plain(), snapshot, times }
    }
}

impl From<DescribeExecutionAnswer> for ExecutionSnapshot {
    fn from(answer: DescribeExecutionAnswer) -> Self {
        answer.snapshot
    }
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

impl From<ExecutionContext> for ReadExecutionContextAnswer {
    fn from(context: ExecutionContext) -> Self {
        Self {
            payload_json: as_json(&context.input_payload),
            input_payload: context.input_payload.into(),
            execution_kind: context.execution_kind,
            tags: context.tags,
        }
    }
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

only_field!(GetExecutionNamespaceAnswer.namespace: Namespace);

/// The response of `read_current_attempt_index`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadCurrentAttemptIndexAnswer {
    /// The index of the live or last attempt.
    pub current_attempt_index: AttemptIndex,
}

only_field!(ReadCurrentAttemptIndexAnswer.current_attempt_index: AttemptIndex);

/// The response of `read_total_attempt_count`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadTotalAttemptCountAnswer {
    /// The number of attempts so far.
    pub total_attempt_count: u32,
}

only_field!(ReadTotalAttemptCountAnswer.total_attempt_count: u32);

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

/// The parameters of `list_lanes`.
type Lanes = (Option<LaneId>, usize);

impl Request<Lanes> for PageQuery {
    fn write((cursor, limit): Lanes, _: &mut Vec<String>) -> EngineResult<Self> {
        Ok(Self { cursor: cursor.map(|lane| lane.to_string()), limit: Some(limit) })
    }

    fn read(self, _: &Route) -> EngineResult<Lanes> {
        Ok((fields::parse_optional("cursor", self.cursor.as_deref())?, self.limit.unwrap_or(fields::PAGE_DEFAULT)))
    }
}

/// The parameters of `list_attempts`.
type Attempts = (ExecutionId, Option<AttemptIndex>, usize);

impl Request<Attempts> for PageQuery {
    fn write((execution_id, cursor, limit): Attempts, path: &mut Vec<String>) -> EngineResult<Self> {
        path.push(execution_id.to_string());
        Ok(Self { cursor: cursor.map(|index| index.to_string()), limit: Some(limit) })
    }

    fn read(self, route: &Route) -> EngineResult<Attempts> {
        let cursor = fields::parse_optional("cursor", self.cursor.as_deref())?.map(AttemptIndex);
        Ok((route.execution_id(None)?, cursor, self.limit.unwrap_or(fields::PAGE_DEFAULT)))
    }
}
