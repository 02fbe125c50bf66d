//! `create_flow`: creates an empty flow, to which members and dependencies are added one by one.

use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::ids::{FlowId, Namespace};
use crate::record::flow::{Flow, FlowKey, FlowSummary};
use crate::text;

/// Arguments of `create_flow`. Fails with `invalid_input` if `flow_kind` is not a valid label.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CreateFlow {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// The partition that `flow_id` hashes to.
    pub partition: u16,
    /// The kind of flow, a label chosen by the caller; at most [`text::KIND_BYTES_MAX`] bytes.
    pub flow_kind: String,
    /// The flow's namespace.
    pub namespace: Namespace,
}

/// Answer of `create_flow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum CreateFlowOutcome {
    /// The flow was created.
    Created {
        /// The flow.
        flow_id: FlowId,
    },
    /// A flow with this id already exists. Its kind and namespace are not compared with the arguments.
    AlreadySatisfied {
        /// The flow.
        flow_id: FlowId,
    },
}

impl DecideFlow for CreateFlow {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<CreateFlowOutcome, Halt> {
        text::label("flow_kind", &self.flow_kind)?;
        let flow_id = self.flow_id;
        if view.find_flow(FlowKey::Flow(flow_id))?.is_some() {
            return Ok(CreateFlowOutcome::AlreadySatisfied { flow_id });
        }

        let now = on.context.now;
        view.put(Flow::new(flow_id, self.partition, self.flow_kind.clone(), self.namespace.clone(), now));
        view.put(FlowSummary::new(flow_id, now));
        Ok(CreateFlowOutcome::Created { flow_id })
    }
}
