//! Computes the expected result of a flow: an interpreter processes the ends of its members in log order.

use super::Executions;
use crate::sim::kept::StoredFlow;
use leasehold_backend::LoggedEvent;
use leasehold_core::event::Fact;
use leasehold_core::flow::{ExpectedState, Interpreter, Shape, ShapeEdge};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::TerminalOutcome;
use std::collections::BTreeMap;

/// Compares a flow with the interpreter; gives how many ends were compared.
///
/// An end that the interpreter did not foretell must be one that somebody
/// outside brought about; one that it foretold must have come. A member may end
/// while its flow is still being built, by its deadline for one: the interpreter
/// is told so, since that resolves nothing before the flow is sealed.
pub fn compare(flow: &StoredFlow, executions: &Executions, log: &[LoggedEvent], found: &mut Vec<String>) -> u64 {
    let numbers: BTreeMap<ExecutionId, u32> =
        flow.members.iter().zip(0..).map(|(stored, number)| (stored.member.execution_id, number)).collect();
    let mut shape = Shape::default();
    for (stored, number) in flow.members.iter().zip(0..) {
        shape.policies.push(stored.member.inbound.policy());
        let edges = stored.inbound.iter().filter_map(|edge| numbers.get(&edge.upstream));
        shape.edges.extend(edges.map(|upstream| ShapeEdge { upstream: *upstream, downstream: number }));
    }
    let mut interpreter = Interpreter::new(shape);
    // The last part of a declaration seals the flow; a tag set later only makes
    // the time longer in which ends are taken as they are.
    let header = &flow.flow;
    let declared = header.digest.is_some() && header.cancelled.is_none();
    let sealed_at = if declared { header.last_mutation_at } else { header.created_at };
    let mut compared = 0;
    for event in log.iter().map(|logged| &logged.event) {
        let Some(number) = numbers.get(&event.execution_id) else { continue };
        let end = event.facts.iter().find_map(|fact| match fact {
            Fact::Completed { outcome, .. } => Some(*outcome),
            _ => None,
        });
        let Some(outcome) = end else { continue };
        if event.at < sealed_at {
            interpreter.end_unsealed(*number, outcome);
            continue;
        }
        interpreter.seal();
        compared += 1;
        let foretold = interpreter.standings()[*number as usize];
        let by_engine = outcome == TerminalOutcome::Skipped
            || executions[&event.execution_id]
                .cancellation_reason
                .as_deref()
                .is_some_and(|reason| reason.starts_with("sibling_quorum_"));
        if foretold.has_ended() {
            if !foretold.agrees(ExpectedState::Ended(outcome)) {
                found.push(format!("{} ended {outcome} and must have ended {foretold:?}", event.execution_id));
            }
        } else if by_engine {
            found.push(format!("{} ended {outcome} and stood at {foretold:?}", event.execution_id));
        } else {
            interpreter.end(*number, outcome);
        }
    }
    interpreter.seal();
    for (id, number) in &numbers {
        let stood = ExpectedState::Ended(super::outcome(executions, *id));
        let must = interpreter.standings()[*number as usize];
        if !must.agrees(stood) {
            found.push(format!("{id} stands at {stood:?} and must stand at {must:?}"));
        }
    }
    compared
}
