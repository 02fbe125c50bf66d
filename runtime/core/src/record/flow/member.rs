//! Defines the record that makes an execution a member of a flow, and links it to its dependencies.
//!
//! It also defines `Beneath`, which saves a delay or an operator's hold while the execution waits for something else.

use super::{FlowKey, InEdge, Listed, OutEdge};
use crate::error::EngineError;
use crate::flow::EdgeGroup;
use crate::ids::{ExecutionId, FlowId};
use crate::record::{Execution, Extension, Tag};
use crate::time::TimestampMs;

/// The number of members per page.
pub const PAGE_MEMBERS: u32 = 256;

/// A delay or hold that is saved *beneath* another wait, because a state vector has room for only one reason to wait.
///
/// It applies again when the wait for dependencies or for a mailbox ends. A finished execution keeps it for its replay.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Beneath {
    /// A start time was asked for.
    Delay(TimestampMs),
    /// A failed attempt is retried later.
    RetryBackoff(TimestampMs),
    /// A resume was given a delay.
    ResumeDelay(TimestampMs),
    /// An operator held it, with this detail.
    Hold(Option<String>),
    /// An operator held it, with this detail, while it waited for this time.
    HoldOverDelay(Option<String>, TimestampMs),
}

impl Beneath {
    /// Returns a hold that keeps a wake time, if there is one.
    pub(crate) fn hold(detail: Option<String>, wake_at: Option<TimestampMs>) -> Self {
        match wake_at {
            Some(at) => Self::HoldOverDelay(detail, at),
            None => Self::Hold(detail),
        }
    }

    /// Returns true if an operator holds the execution.
    pub const fn is_hold(&self) -> bool {
        matches!(self, Self::Hold(_) | Self::HoldOverDelay(..))
    }

    /// Returns the time at which the saved delay ends, if there is one.
    pub(crate) const fn wake_at(&self) -> Option<TimestampMs> {
        match self {
            Self::Delay(at) | Self::RetryBackoff(at) | Self::ResumeDelay(at) | Self::HoldOverDelay(_, at) => Some(*at),
            Self::Hold(_) => None,
        }
    }

    /// Returns the value if it still applies after the execution has finished: a hold, or a requested start time that
    /// is still ahead.
    pub(crate) fn standing(self, now: TimestampMs) -> Option<Self> {
        (self.is_hold() || matches!(self, Self::Delay(at) if at > now)).then_some(self)
    }

    /// Returns the hold without its delay, or `None` if there is no hold.
    pub(crate) fn without_date(self) -> Option<Self> {
        match self {
            Self::Hold(detail) | Self::HoldOverDelay(detail, _) => Some(Self::Hold(detail)),
            _ => None,
        }
    }
}

impl Extension for Beneath {
    const TAG: u16 = Tag::Beneath as u16;
}

impl Execution {
    /// Returns the hold or the date that an ended execution keeps for its replay.
    pub(crate) fn standing(&self, member: Option<&Member>, now: TimestampMs) -> Result<Option<Beneath>, EngineError> {
        // An execution keeps it as an extension, or else in its member record.
        let tagged = self.extras.get().map_or(Ok(None), |extras| extras.extensions.get::<Beneath>())?;
        Ok(tagged.or_else(|| member?.beneath.clone()).and_then(|kept| kept.standing(now)))
    }
}

/// One execution in its flow; membership is for life.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Member {
    /// The flow.
    pub flow_id: FlowId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its place in the order of joining, from 0.
    pub ordinal: u32,
    /// The number of outbound dependencies.
    pub out_edges: u32,
    /// The first of them, at most [`OWN_EDGES`](super::OWN_EDGES).
    pub first_out: Vec<OutEdge>,
    /// Its *join*, which tracks the dependencies that it waits for and decides when it may run.
    pub inbound: EdgeGroup,
    /// The first of those dependencies, at most [`OWN_EDGES`](super::OWN_EDGES).
    pub first_in: Vec<InEdge>,
    /// The delay or block that applies in addition to its dependencies.
    pub beneath: Option<Beneath>,
    /// The member's name, if the flow was declared as a whole.
    pub name: Option<String>,
    /// The flow's revision at which the last dependency was applied, as the caller gave it.
    pub last_flow_graph_revision: u64,
    /// When its dependencies last changed.
    pub last_dependency_update_at: TimestampMs,
}

impl Member {
    /// Returns a member without dependencies in either direction.
    pub fn new(flow_id: FlowId, execution_id: ExecutionId, ordinal: u32, now: TimestampMs) -> Self {
        Self {
            flow_id,
            execution_id,
            ordinal,
            out_edges: 0,
            first_out: Vec::new(),
            inbound: EdgeGroup::default(),
            first_in: Vec::new(),
            beneath: None,
            name: None,
            last_flow_graph_revision: 0,
            last_dependency_update_at: now,
        }
    }

    /// Returns its name, or its id where it has none.
    pub fn label(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.execution_id.plain())
    }

    /// Returns the keys of the pages with its outbound dependencies beyond `first_out`.
    pub fn out_pages(&self) -> impl Iterator<Item = FlowKey> + use<> {
        let flow_id = self.flow_id;
        let id = self.execution_id.uuid();
        (0..Listed::pages(self.out_edges)).map(move |page| FlowKey::OutPage(flow_id, id, page))
    }

    /// Returns the keys of the pages with its inbound dependencies beyond `first_in`.
    pub fn in_pages(&self) -> impl Iterator<Item = FlowKey> + use<> {
        let flow_id = self.flow_id;
        let id = self.execution_id.uuid();
        (0..Listed::pages(self.inbound.staged())).map(move |page| FlowKey::InPage(flow_id, id, page))
    }
}

/// Members in the order in which they joined.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct MemberPage {
    /// The flow.
    pub flow_id: FlowId,
    /// Which page, from 0.
    pub page: u32,
    /// At most [`PAGE_MEMBERS`].
    pub members: Vec<ExecutionId>,
}
