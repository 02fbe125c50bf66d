//! Groups calls into pipelines, and maps the replies back to the calls.
//!
//! Each [call](super) is a list of commands for one hash slot. Sending all calls for one primary as one pipeline takes
//! a single round trip, and needs only one wait for the disk or for replicas. A call is identified by its index in the
//! caller's list, which is also the index of its answer.

use super::pipeline_error::PipelineError;
use super::topology::{Channel, Primary, Topology};
use super::{Answer, COMMANDS_MAX, Call, SendOptions, error_of};
use crate::errors::{self, Remedy};
use leasehold_backend::{StoreError, StoreResult};
use redis::{Pipeline, Value};
use std::sync::Arc;

/// The calls that go to one primary in one pipeline, followed by the wait for durability.
pub(super) struct Group {
    pub(super) primary: Arc<Primary>,
    /// The index of each call, and the number of its commands.
    members: Vec<(usize, usize)>,
    pipeline: Arc<Pipeline>,
}

/// The replies to one pipeline.
pub(super) struct Sent {
    /// The replies of each call.
    values: Vec<Vec<Value>>,
    /// The reason why the wait for durability failed, if it did.
    shortfall: Option<String>,
}

/// The calls to send again, and the actions needed first.
#[derive(Default)]
pub(super) struct Again {
    pub(super) calls: Vec<usize>,
    /// The function library has to be loaded.
    pub(super) load: bool,
    /// The primaries have to be discovered again.
    pub(super) refresh: bool,
    /// The connections have to be replaced.
    pub(super) reconnect: bool,
}

/// Moves the commands of the calls that must still be sent, whose indexes are in `open`, into pipelines of limited
/// length. A call whose slot has no primary is answered at once.
pub(super) fn group(
    topology: &Topology,
    how: &SendOptions,
    calls: &mut [Call],
    open: &[usize],
    answers: &mut [Option<Answer>],
) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for &at in open {
        let call = &mut calls[at];
        let Some(primary) = topology.of(call.slot) else {
            answers[at] = Some(Answer::Unreached(format!("no server has the slot {}", call.slot)));
            continue;
        };

        // Append to the primary's latest pipeline, or start another if that is full.
        let commands = std::mem::take(&mut call.commands);
        let position = groups
            .iter()
            .rposition(|group| Arc::ptr_eq(&group.primary, primary))
            .filter(|position| groups[*position].pipeline.len() + commands.len() <= COMMANDS_MAX);
        let position = position.unwrap_or_else(|| {
            let primary = Arc::clone(primary);
            groups.push(Group {
                primary,
                members: Vec::new(),
                pipeline: Pipeline::with_capacity(open.len() + 1).into(),
            });
            groups.len() - 1
        });

        let group = &mut groups[position];
        group.members.push((at, commands.len()));
        for command in commands {
            Arc::make_mut(&mut group.pipeline).add_command(command);
        }
    }

    if let Some(wait) = &how.wait {
        for group in &mut groups {
            Arc::make_mut(&mut group.pipeline).add_command(wait.command.clone());
        }
    }
    groups
}

impl Group {
    /// Sends the pipeline. The outer error means that the read gate has rejected it because of overload.
    pub(super) async fn send(&self, how: &SendOptions) -> StoreResult<Result<Sent, PipelineError>> {
        let primary = Arc::clone(&self.primary);
        let pipeline = Arc::clone(&self.pipeline);
        let channel = how.channel;
        let send = Box::pin(async move { primary.send_pipeline(channel, &pipeline).await });
        let answers = if channel == Channel::Reads { self.primary.gate.pass(send).await? } else { send.await };
        Ok(answers.map(|answers| self.split(answers, how)))
    }

    /// Divides the replies among the calls. The last reply is that of the wait, if there is one.
    fn split(&self, answers: Vec<Value>, how: &SendOptions) -> Sent {
        let mut answers = answers.into_iter();
        let values = self.members.iter().map(|(_, commands)| answers.by_ref().take(*commands).collect()).collect();
        let shortfall = how.wait.as_ref().zip(answers.next()).and_then(|(wait, answer)| wait.shortfall(&answer));
        Sent { values, shortfall }
    }

    /// Stores an answer for each call, and returns those that should be retried. A retry replaces the answer. `repeat`
    /// allows retrying a pipeline that may have run.
    pub(super) fn settle(
        &self,
        result: StoreResult<Result<Sent, PipelineError>>,
        repeat: bool,
        answers: &mut [Option<Answer>],
    ) -> Again {
        let mut again = Again::default();
        match result {
            // The read gate has rejected the pipeline, so nothing was sent.
            Err(error) => {
                for &(at, _) in &self.members {
                    answers[at] = Some(Answer::Unreached(match &error {
                        StoreError::Busy { message, .. } => message.clone(),
                        other => other.to_string(),
                    }));
                }
            }

            // The connection has failed. Only with `Lost` may the pipeline have run.
            Ok(Err(error)) => {
                again.refresh = true;
                let lost = matches!(error, PipelineError::Lost(_));
                for &(at, _) in &self.members {
                    let text = error.text().to_owned();
                    answers[at] = Some(if lost { Answer::Unknown(text) } else { Answer::Unreached(text) });
                }
                // The connection may simply have been stale, so retry once. If the server is unreachable, the caller
                // decides when to retry.
                if lost && repeat {
                    again.calls.extend(self.members.iter().map(|(at, _)| *at));
                }
            }

            // The server has replied, possibly with errors.
            Ok(Ok(sent)) => {
                for (&(at, _), values) in self.members.iter().zip(sent.values) {
                    // An error has a remedy if the server did not start the command, so the call is safe to send again.
                    let remedy = values.iter().find_map(error_of).and_then(errors::remedy);
                    if let Some(remedy) = remedy {
                        again.load |= remedy == Remedy::Load;
                        again.refresh |= remedy != Remedy::Load;
                        again.reconnect |= remedy == Remedy::Reconnect;
                        again.calls.push(at);
                        answers[at] = Some(Answer::Values(values));
                    } else {
                        // A write that succeeded but is not yet durable has an unknown outcome.
                        let failed = values.iter().any(|value| error_of(value).is_some());
                        answers[at] = Some(match &sent.shortfall {
                            Some(text) if !failed => Answer::Unknown(text.clone()),
                            _ => Answer::Values(values),
                        });
                    }
                }
            }
        }
        again
    }

    /// Copies the commands of the `wanted` calls back out of the pipeline, so that they can be sent again.
    pub(super) fn give_back(&self, calls: &mut [Call], wanted: &[usize]) {
        let mut commands = self.pipeline.cmd_iter();
        for (at, count) in &self.members {
            let own = commands.by_ref().take(*count);
            if wanted.contains(at) {
                calls[*at].commands = own.cloned().collect();
            } else {
                own.for_each(drop);
            }
        }
    }
}
