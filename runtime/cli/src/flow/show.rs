//! `leasehold flow show`: a flow as a tree with states.
//!
//! A flow is a graph, so a member can have several dependencies. It is printed once, below the first of them, and its
//! line names the others.

use super::flow_id;
use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::{List, Modes, Output, Pace, Repeat};
use crate::server::{PAGE_MAX, Server};
use crate::{output, time};
use clap::Args;
use leasehold_client::wire::{DescribeFlowAnswer, MemberView};
use leasehold_contract::{EdgeGroupSnapshot, Flows};
use leasehold_core::envelope::readable;
use leasehold_core::flow::{EdgeGroupPolicy, GroupState};
use leasehold_core::ids::FlowId;
use serde_json::json;
use std::collections::HashMap;

/// Beyond this depth lines are indented no further.
const DEPTH_SHOWN: usize = 32;

/// Characters of a reason on a line. `inspect` shows all of it.
const REASON_CHARS: usize = 200;

/// Show a flow's members and their states as a tree.
#[derive(Args, Debug)]
pub struct ShowFlowArgs {
    /// The flow id.
    pub id: String,
    #[command(flatten)]
    repeat: Repeat,
    #[command(flatten)]
    output: Output,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ShowFlowArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes {
            pace: self.repeat.at(Pace::Fast),
            listing: self.output.of(List { items: "members", ..List::by("execution_id") }),
        }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (flow_id(&self.id)?, self.connection.server()?);
        let flow = server.ask(server.routes().describe_flow(&id)).await?;
        let members = members(&server, id).await?;
        if self.connection.json {
            output::json(&json!({"flow": flow, "members": members}));
            return Ok(());
        }
        output::data(&output::printable(&heading(&flow)));
        for line in tree(&members) {
            output::data(&output::printable(&line));
        }
        Ok(())
    }
}

/// All members, page by page.
pub(super) async fn members(server: &Server, id: FlowId) -> Result<Vec<MemberView>, CliError> {
    let read = |cursor| server.engine.list_flow_members(id, cursor, PAGE_MAX);
    server.pages(read, |page| (page.members.into_iter().map(MemberView::from).collect(), page.next_cursor)).await
}

fn heading(flow: &DescribeFlowAnswer) -> String {
    let DescribeFlowAnswer { flow_kind, flow_id, node_count, edge_count, .. } = flow;
    let (state, reason) = (flow.public_flow_state.as_str(), flow.cancel_reason.as_deref().unwrap_or_default());
    let counts = format!("{node_count} members, {edge_count} dependencies");
    let text = format!("{flow_kind}  {flow_id}  {state}  {counts}, since {}", time::utc(flow.created_at));
    match flow.cancellation_policy {
        Some(policy) => format!("{text}, {} because: {reason}", policy.as_str()),
        None => text,
    }
}

/// Returns the member's declared name, or else its kind.
pub(super) fn label(member: &MemberView) -> &str {
    member.name.as_deref().filter(|name| !name.is_empty()).unwrap_or(&member.execution_kind)
}

/// Formats the reason for which a member waits or has ended badly.
pub(super) fn reason(member: &MemberView) -> String {
    let reason = member.reason.as_deref().filter(|reason| !reason.is_empty());
    reason.map_or_default(|reason| format!("  ({})", output::shortened(readable(reason), REASON_CHARS)))
}

/// Formats a member's *join*, the rule for how many of its dependencies must succeed, and its progress.
fn join(group: &EdgeGroupSnapshot) -> String {
    let policy = match group.policy {
        EdgeGroupPolicy::Quorum { k, .. } => &format!("{k} of "),
        EdgeGroupPolicy::AnyOf { .. } => "any of ",
        EdgeGroupPolicy::Always => "always after ",
        EdgeGroupPolicy::AllOf => "",
    };
    let progress = match group.group_state {
        GroupState::Pending => format!("{} done", group.satisfied_count),
        state => state.as_str().to_owned(),
    };
    format!("  [{policy}{}, {progress}]", group.total_deps)
}

/// Returns the lines of the tree. Siblings appear in the order in which they were added to the flow.
fn tree(members: &[MemberView]) -> Vec<String> {
    // Members are identified by their index. `below` lists the members that are drawn under each one, and `others`
    // lists each member's dependencies after its first.
    let number: HashMap<_, usize> =
        members.iter().enumerate().map(|(number, member)| (member.execution.execution_id, number)).collect();
    let mut below: Vec<Vec<usize>> = vec![Vec::new(); members.len()];
    let mut others: Vec<Vec<usize>> = vec![Vec::new(); members.len()];
    let mut roots = Vec::new();
    for (own, member) in members.iter().enumerate() {
        let before = member.inbound.iter().filter_map(|edge| number.get(&edge.upstream_execution_id).copied());
        let mut distinct: Vec<usize> = Vec::new();
        for upstream in before {
            if !distinct.contains(&upstream) {
                distinct.push(upstream);
            }
        }
        match distinct.first() {
            None => roots.push(own),
            Some(first) => below[*first].push(own),
        }
        others[own] = distinct.into_iter().skip(1).collect();
    }

    // Walk the tree depth first. Each entry of the stack has a member, its depth, its indentation, the branch that is
    // drawn before it, and the text that continues that branch on its children's lines.
    let mut lines = Vec::with_capacity(members.len());
    let mut open: Vec<(usize, usize, String, &str, &str)> =
        roots.iter().rev().map(|root| (*root, 0, String::new(), "", "")).collect();
    while let Some((own, depth, indent, branch, under)) = open.pop() {
        let member = &members[own];
        let join = member.edge_group.as_ref().map_or_default(join);
        let mut line = format!("{indent}{branch}{}  {}{join}", label(member), member.public_state);
        if !others[own].is_empty() {
            let names: Vec<_> = others[own].iter().map(|other| label(&members[*other])).collect();
            line = format!("{line}  also after {}", names.join(", "));
        }
        lines.push(format!("{line}{}  {}", reason(member), member.execution.execution_id.plain()));

        let indent = if depth < DEPTH_SHOWN { format!("{indent}{under}") } else { indent };
        let last = below[own].len().saturating_sub(1);
        for (place, child) in below[own].iter().enumerate().rev() {
            let (branch, under) = if place == last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            open.push((*child, depth + 1, indent.clone(), branch, under));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_contract::InboundEdge;
    use leasehold_core::flow::{OnSatisfied, SlotState};
    use leasehold_core::ids::{ExecutionId, LaneId};
    use leasehold_core::state::PublicState::{self, Active, Completed, Waiting, WaitingChildren};

    fn id(number: usize) -> ExecutionId {
        format!("fp0-00000000-0000-0000-0000-{number:012}").parse().unwrap()
    }

    fn member(number: usize, name: &str, public_state: PublicState, after: &[usize]) -> MemberView {
        let edge = |upstream: &usize| InboundEdge {
            edge_id: id(number).uuid().into(),
            upstream_execution_id: id(*upstream),
            state: SlotState::Satisfied,
            passes_data: false,
        };
        MemberView {
            execution: id(number).into(),
            ordinal: 0,
            name: Some(name.to_owned()),
            execution_kind: String::new(),
            lane_id: LaneId::new("default"),
            public_state,
            reason: None,
            edge_group: None,
            inbound: after.iter().map(edge).collect(),
        }
    }

    #[test]
    fn every_member_stands_once_below_the_first_it_waits_for() {
        let members = [
            member(0, "build", Completed, &[]),
            member(1, "unit", Completed, &[0]),
            member(2, "lint", Active, &[0, 0]),
            member(3, "ship", WaitingChildren, &[1, 2]),
            member(4, "alone", Waiting, &[]),
        ];
        let lines = [
            ("build  completed", 0),
            ("├─ unit  completed", 1),
            ("│  └─ ship  waiting_children  also after lint", 3),
            ("└─ lint  active", 2),
            ("alone  waiting", 4),
        ];
        assert_eq!(tree(&members), lines.map(|(line, number)| format!("{line}  {}", id(number).plain())));
    }

    #[test]
    fn a_join_shows_how_far_it_has_come() {
        let on_satisfied = OnSatisfied::LetRun;
        for (policy, group_state, text) in [
            (EdgeGroupPolicy::AllOf, GroupState::Pending, "  [3, 1 done]"),
            (EdgeGroupPolicy::Quorum { k: 2, on_satisfied }, GroupState::Pending, "  [2 of 3, 1 done]"),
            (EdgeGroupPolicy::AnyOf { on_satisfied }, GroupState::Satisfied, "  [any of 3, satisfied]"),
        ] {
            let group = EdgeGroupSnapshot {
                downstream_execution_id: id(0),
                policy,
                total_deps: 3,
                satisfied_count: 1,
                failed_count: 0,
                skipped_count: 0,
                running_count: 2,
                group_state,
            };
            assert_eq!(join(&group), text);
        }
    }

    #[test]
    fn a_long_chain_is_drawn_without_growing_beyond_the_screen() {
        let link = |number: usize| member(number, "link", Waiting, number.checked_sub(1).as_slice());
        let lines = tree(&(0..2000).map(link).collect::<Vec<_>>());
        assert_eq!(lines.len(), 2000);
        assert!(lines.iter().all(|line| line.chars().count() < 170));
    }
}
