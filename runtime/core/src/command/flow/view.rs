//! Wraps a command's `View` with typed access to flow records, and halts the rule when a record must be loaded.
//!
//! In a graph walk, each read depends on the previous one. So a read of a record that is not in memory returns
//! `Halt::Missing`, and the rule reruns after the load. Rules call `need` first to fetch many records in one load.

use crate::decision::Rejection;
use crate::error::{ConflictKind, ContentionKind, EngineError, Entity, StateKind};
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::{
    Continuation, Edge, Flow, FlowBuild, FlowKey, FlowRecord, FlowSummary, InPage, Member, MemberPage, OutPage,
    PendingCancels, SiblingCancels,
};
use crate::record::{Blob, BlobKey, Execution, Record, RecordKey};
use crate::view::{Need, Source, View};
use std::sync::Arc;

/// Why a rule stopped.
#[derive(Clone, Debug)]
pub enum Halt {
    /// A record must be loaded before the rule can rerun. The view lists which.
    Missing,
    /// It is refused.
    Refused(Rejection),
}

macro_rules! halts {
    ($($error:ty),+) => {
        $(impl From<$error> for Halt {
            fn from(error: $error) -> Self {
                Self::Refused(error.into())
            }
        })+
    };
}

halts!(Rejection, EngineError, StateKind, ConflictKind, ContentionKind);

/// The records as one rule sees them: the stored ones with its staged changes on top.
pub struct FlowView<'a> {
    /// All records, blobs and events.
    pub(in crate::command) view: View<'a>,
    /// Bytes of blobs staged by this decision.
    pub(super) blob_bytes: usize,
}

macro_rules! finders {
    ($($(#[$meta:meta])* $name:ident: $record:ident -> $type:ty;)+) => {
        $(
            $(#[$meta])*
            ///
            /// # Errors
            ///
            /// `Halt::Missing` if the record must be loaded first.
            pub(super) fn $name(&mut self, key: FlowKey) -> Result<Option<Arc<$type>>, Halt> {
                match self.get(key)? {
                    None => Ok(None),
                    Some(FlowRecord::$record(record)) => Ok(Some(record)),
                    Some(other) => Err(EngineError::corruption(key.kind(), "key", other.key().kind()).into()),
                }
            }
        )+
    };
}

impl<'a> FlowView<'a> {
    /// Creates a view without staged changes.
    pub(in crate::command) fn new(source: &'a dyn Source) -> Self {
        Self { view: View::new(source), blob_bytes: 0 }
    }

    /// Returns the number of rows that the decision has staged.
    pub(super) fn rows(&self) -> usize {
        self.view.staged_set().rows()
    }

    /// Asks for everything that is not loaded, all at once.
    ///
    /// # Errors
    ///
    /// `Halt::Missing` if anything must be loaded first.
    pub(super) fn need(&mut self, needs: impl IntoIterator<Item = Need>) -> Result<(), Halt> {
        self.view.expect(needs);
        self.halt_if_missing()
    }

    const fn halt_if_missing(&self) -> Result<(), Halt> {
        if self.view.is_missing_something() { Err(Halt::Missing) } else { Ok(()) }
    }

    fn get(&mut self, key: FlowKey) -> Result<Option<FlowRecord>, Halt> {
        let found = self.view.get(&RecordKey::Flow(key));
        self.halt_if_missing()?;
        match found {
            None => Ok(None),
            Some(Record::Flow(record)) => Ok(Some(record)),
            Some(other) => Err(EngineError::corruption(key.kind(), "key", other.key().kind()).into()),
        }
    }

    finders! {
        /// A flow's header.
        find_flow: Flow -> Flow;
        /// A flow's counts.
        find_summary: Summary -> FlowSummary;
        /// A page of members.
        find_member_page: MemberPage -> MemberPage;
        /// A member.
        find_member_record: Member -> Member;
        /// A dependency.
        find_edge: Edge -> Edge;
        /// A page of outbound dependencies.
        find_out_page: OutPage -> OutPage;
        /// A page of inbound dependencies.
        find_in_page: InPage -> InPage;
        /// Looks up the flow's deferred work.
        find_continuation: Continuation -> Continuation;
        /// Looks up the upstreams that a fired join cancels.
        find_sibling_cancels: SiblingCancels -> SiblingCancels;
        /// Looks up the members that a cancelled flow still has to end.
        find_pending_cancels: PendingCancels -> PendingCancels;
        /// Looks up the progress of building a flow.
        find_build: Build -> FlowBuild;
    }

    /// A flow's header.
    ///
    /// # Errors
    ///
    /// `flow_not_found`.
    pub(super) fn flow(&mut self, id: FlowId) -> Result<Arc<Flow>, Halt> {
        self.find_flow(FlowKey::Flow(id))?.ok_or_else(|| EngineError::not_found(Entity::Flow).into())
    }

    /// The header of a flow that accepts new members and dependencies.
    ///
    /// # Errors
    ///
    /// `flow_not_found`, `flow_already_terminal`, `invalid_input` while the
    /// flow is built from a declaration.
    pub(super) fn growing_flow(&mut self, id: FlowId) -> Result<Arc<Flow>, Halt> {
        let flow = self.flow(id)?;
        if flow.cancelled.is_some() {
            return Err(StateKind::FlowAlreadyTerminal.into());
        }
        if !flow.sealed {
            return Err(EngineError::invalid_input("flow_id: the flow is not sealed").into());
        }
        Ok(flow)
    }

    /// A flow's counts.
    pub(super) fn summary(&mut self, id: FlowId) -> Result<Arc<FlowSummary>, Halt> {
        let key = FlowKey::Summary(id);
        self.find_summary(key)?.ok_or_else(|| missing(key, id))
    }

    /// A member, or none. An id with another partition names no member.
    pub(super) fn find_member(&mut self, flow: FlowId, id: ExecutionId) -> Result<Option<Arc<Member>>, Halt> {
        let found = self.find_member_record(FlowKey::Member(flow, id.uuid()))?;
        Ok(found.filter(|member| member.execution_id == id))
    }

    /// A member that must exist, because other records refer to it.
    pub(super) fn member(&mut self, flow: FlowId, id: ExecutionId) -> Result<Arc<Member>, Halt> {
        self.find_member(flow, id)?.ok_or_else(|| missing(FlowKey::Member(flow, id.uuid()), id))
    }

    /// An execution, or none.
    pub(super) fn find_execution(&mut self, id: ExecutionId) -> Result<Option<Arc<Execution>>, Halt> {
        let found = self.view.find_execution(id);
        self.halt_if_missing()?;
        Ok(found)
    }

    /// An execution.
    ///
    /// # Errors
    ///
    /// `execution_not_found`.
    pub(super) fn execution(&mut self, id: ExecutionId) -> Result<Arc<Execution>, Halt> {
        let found = self.view.execution(id);
        self.halt_if_missing()?;
        Ok(found?)
    }

    /// An execution's payload or result, including this decision's changes.
    pub(super) fn blob(&mut self, key: BlobKey) -> Result<Option<Blob>, Halt> {
        let found = self.view.blob(key);
        self.halt_if_missing()?;
        Ok(found)
    }

    /// Stages an execution's payload or result.
    pub(super) fn put_blob(&mut self, key: BlobKey, bytes: Blob) {
        self.blob_bytes += bytes.len();
        self.view.put_blob(key, Some(bytes));
    }

    /// Stages a record, and creates it if it is not in memory. The rule must have read it first, or know from another
    /// record that it does not exist.
    pub(super) fn put(&mut self, record: impl Into<FlowRecord>) {
        let record = record.into();
        self.view.set_proven(RecordKey::Flow(record.key()), Some(Record::Flow(record)));
    }

    /// Stages the deletion of a record.
    pub(super) fn delete(&mut self, key: FlowKey) {
        self.view.set_proven(RecordKey::Flow(key), None);
    }

    /// Executions that this decision changed, before and after.
    pub(super) fn changed_executions(&self) -> impl Iterator<Item = (Option<&Arc<Execution>>, &Arc<Execution>)> {
        self.view.staged().filter_map(|change| {
            Some((change.old.as_ref().and_then(Record::as_execution), change.new.as_ref()?.as_execution()?))
        })
    }
}

/// Returns the corruption error for a record that others refer to but that does not exist.
pub(super) fn missing(key: FlowKey, name: impl std::fmt::Display) -> Halt {
    EngineError::corruption(key.kind(), "record", &format!("{name} is missing")).into()
}
