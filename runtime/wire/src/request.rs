//! Converts between the JSON of a request and the parameters of its operation.
//!
//! The server and the Rust client use this for the rows marked `json(..)` in the table of operations
//! (`leasehold-operations`).

use crate::fields;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId};
use std::fmt::Display;
use std::str::FromStr;
use uuid::Uuid;

/// The body or the query of an operation with the parameters `P`. Several parameters are a tuple.
pub trait Request<P>: Sized {
    /// True if an empty body stands for `{}`.
    const MAY_BE_EMPTY: bool = false;

    /// Builds the request in the client, and appends the parameters of its path in their order.
    fn write(parameters: P, path: &mut Vec<String>) -> EngineResult<Self>;

    /// Parses the request in the server.
    fn read(self, route: &Route) -> EngineResult<P>;
}

/// The values that the server adds to a request: the parameters of its path, and new ids.
pub struct Route {
    path: Vec<(&'static str, String)>,
    new_uuid: Box<dyn Fn() -> Uuid + Send + Sync>,
}

impl Route {
    /// Takes the names and values of a path's parameters. An invalid id fails here, before the body is read.
    pub fn new(
        path: Vec<(&'static str, String)>,
        new_uuid: impl Fn() -> Uuid + Send + Sync + 'static,
    ) -> EngineResult<Self> {
        for (name, text) in &path {
            match *name {
                "execution_id" => fields::parse::<ExecutionId>(name, text).map(drop)?,
                "flow_id" => fields::parse::<FlowId>(name, text).map(drop)?,
                "edge_id" => fields::parse::<EdgeId>(name, text).map(drop)?,
                _ => {}
            }
        }
        Ok(Self { path, new_uuid: Box::new(new_uuid) })
    }

    /// Parses a parameter of the path.
    pub fn parameter<T: FromStr<Err: Display>>(&self, name: &str) -> EngineResult<T> {
        let text = self.path.iter().find(|(own, _)| *own == name).map_or("", |(_, text)| text);
        fields::parse(name, text)
    }

    /// Returns the execution of the path, which the body may repeat.
    pub(crate) fn execution_id(&self, in_body: Option<&str>) -> EngineResult<ExecutionId> {
        agreeing("execution_id", self.parameter("execution_id")?, in_body)
    }

    /// Returns the flow of the path, which the body may repeat.
    pub(crate) fn flow_id(&self, in_body: Option<&str>) -> EngineResult<FlowId> {
        agreeing("flow_id", self.parameter("flow_id")?, in_body)
    }

    /// Parses an id, or generates one if it is absent.
    pub(crate) fn id_or_new<T>(&self, field: &str, given: Option<&str>) -> EngineResult<T>
    where
        T: FromStr<Err: Display> + From<Uuid>,
    {
        Ok(fields::parse_optional(field, given)?.unwrap_or_else(|| (self.new_uuid)().into()))
    }
}

/// Returns the id in the path. Fails with `invalid_input` if the body names a different id.
pub fn agreeing<T>(field: &str, in_path: T, in_body: Option<&str>) -> EngineResult<T>
where
    T: FromStr<Err: Display> + Display + PartialEq,
{
    match fields::parse_optional::<T>(field, in_body)? {
        Some(named) if named != in_path => {
            Err(EngineError::invalid_input(format!("{field}: the body names {named}, but the path names {in_path}")))
        }
        _ => Ok(in_path),
    }
}
