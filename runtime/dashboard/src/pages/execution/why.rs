//! Says why an execution waits or how it has ended, with the remedy beside each cause.
//!
//! The causes are the *blockers* that `explain_execution` returns. Each has a code, a description, and often a CLI
//! command that would help. This file turns that command into a button or a link.

use super::actions::Action;
use super::journal::{Kind, failure};
use super::rows::History;
use super::{Subject, as_sentence};
use crate::pages::approvals;
use crate::parts::cause;
use crate::prelude::*;
use leasehold_contract::{Blocker, PendingApproval};
use leasehold_core::envelope::readable;
use leasehold_core::explain::Cause;
use leasehold_core::state::{AttemptLifecycle, PublicState};

/// The causes for which `delayed` or `waiting_children` would be a misleading label.
const MISLABELLED_CAUSES: [&str; 9] = [
    "waits_for_children",
    "waits_for_message",
    "step_backoff",
    "step_misused",
    "step_unstored",
    "codec_failing",
    "sleeping",
    "behind_in_mailbox",
    "mailbox_paused",
];

/// The headline of an execution, and the blockers behind it.
pub(super) struct Reason<'a> {
    headline: String,
    tone: Tone,
    blockers: &'a [Blocker],
    warnings: &'a [Blocker],
    approval: Option<&'a PendingApproval>,
    last_error: Option<Html>,
}

/// Shows the error that an open execution is retrying: that of a step, or else that of its last failed attempt.
fn last_error(history: &History) -> Option<Html> {
    let retrying = history.own.journal.latest().into_iter().filter(|step| step.is_retried() && !step.is_forgotten);
    let (what, error) = if let Some(step) = retrying.max_by_key(|step| step.seq) {
        (format!("Try {} of {}", step.try_number, step.name), step.error.clone()?)
    } else {
        let attempt = history.attempts.last().filter(|attempt| attempt.lifecycle == AttemptLifecycle::EndedFailure)?;
        let error = failure(attempt.failure_category.as_deref(), attempt.failure_reason.as_deref())?;
        (format!("Attempt {}", u64::from(attempt.attempt_index.0) + 1), error)
    };
    Some(html! { p #last-error .soft { (what) " failed: " code.error { (error) } } })
}

/// Returns the heading and the colour for a blocker, or those of the state if its cause has none.
fn heading(blocker: &Blocker, state: PublicState) -> (&'static str, Tone) {
    Cause::parse(&blocker.cause).and_then(cause::heading).unwrap_or((look(state).2, look(state).1))
}

impl<'a> Reason<'a> {
    pub fn of(cx: &Cx, subject: &'a Subject, history: &History) -> Self {
        let explanation = subject.explanation.as_deref().ok();
        let blockers = explanation.map_or(&[][..], |explanation| &explanation.blockers);
        let approval = explanation.and_then(|explanation| explanation.approval.as_ref());
        let state = subject.state();
        let status = &subject.status;
        let (words, tone) = blockers.first().map_or((look(state).2, look(state).1), |first| heading(first, state));

        // Make the heading more specific where a number, a time or a worker is known.
        let steps = history.own.journal.steps.iter();
        let children = steps.filter(|it| it.kind == Kind::Child && it.outcome.is_none() && !it.is_forgotten).count();
        let headline = match (blockers.first().map(|first| first.cause.as_str()), approval) {
            (Some("approval_missing"), Some(approval)) => {
                let more = if approvals::counted(approval) > 0 { "more " } else { "" };
                match approval.missing {
                    1 => format!("Waiting for one {more}approval"),
                    missing => format!("Waiting for {missing} {more}approvals"),
                }
            }
            (Some("sleeping"), _) => match blockers[0].changes_at {
                Some(at) => format!("Sleeping until {}", cx.dated_text(at.0, "%H:%M")),
                None => words.to_owned(),
            },
            (Some("waits_for_children"), _) if children == 1 => "Waiting for 1 child".to_owned(),
            (Some("waits_for_children"), _) if children > 1 => {
                format!("Waiting for {} children", grouped(children as u64))
            }
            (None, _) if state == PublicState::Active => match history.attempts.last() {
                Some(attempt) => format!("Running on {}", attempt.worker_id),
                None => words.to_owned(),
            },
            _ if subject.has_ended() && words == look(state).2 => {
                format!(
                    "{words} after {}",
                    duration(status.completed_at_ms.unwrap_or(cx.now).since(status.created_at_ms))
                )
            }
            _ => words.to_owned(),
        };

        let warnings = explanation.map_or(&[][..], |explanation| &explanation.warnings);
        let last_error = if subject.has_ended() { None } else { last_error(history) };
        Self { headline, tone, blockers, warnings, approval, last_error }
    }

    /// Renders the state, or the headline if the state would be misleading.
    pub fn pill(&self, subject: &Subject) -> Html {
        let cause =
            self.blockers.first().map(|first| first.cause.as_str()).filter(|cause| MISLABELLED_CAUSES.contains(cause));
        match cause.filter(|_| matches!(subject.state(), PublicState::Delayed | PublicState::WaitingChildren)) {
            Some(cause) => {
                let name = if cause == "waits_for_children" { "waiting_children" } else { "delayed" };
                marked_pill((name, self.tone, &self.headline))
            }
            None => marked_pill(look(subject.state())),
        }
    }

    /// Renders the card. For an approval it repeats the payload, so that on a narrow screen voters see it before the
    /// buttons.
    pub fn card(&self, cx: &Cx, subject: &Subject, payload: Option<&[u8]>) -> Html {
        let first = self.blockers.first();
        let status = &subject.status;
        let deadline = subject.explanation.as_ref().ok().and_then(|explanation| explanation.deadline_at);
        // Several blockers can suggest the same command, which is shown only once.
        let is_new = |blocker: &Blocker| first.is_none_or(|first| first.command != blocker.command);
        let line = match self.approval {
            Some(approval) if !approval.needs_review => approvals::command_line(cx, approval),
            _ => first.and_then(|first| first.command.clone()),
        };

        // If the first blocker is just the final state, such as `failed`, show the stored reason instead of its text.
        let error = status.failure_reason.as_ref().or(status.cancellation_reason.as_ref());
        let error =
            error.filter(|text| !text.is_empty() && first.is_some_and(|it| it.cause == subject.state().as_str()));

        html! {
            section #why .card.why.(self.tone) aria-label="Why" {
                div {
                    div {
                        h2 { (self.headline) }
                        @if let Some(error) = &self.last_error { (error) }
                        p.soft {
                            @match (self.approval, first, status.completed_at_ms) {
                                (Some(approval), ..) if !approval.needs_review => {
                                    (approvals::terms(cx, approval))
                                    @if subject.state() == PublicState::Active {
                                        " The worker has not finished sending the notification."
                                    }
                                },
                                _ if error.is_some() => code.error { (error.map_or("", |text| readable(text))) },
                                (_, Some(blocker), _) => (detail(cx, blocker)),
                                (_, None, Some(at)) => { "It finished at " (cx.exact(at)) "." },
                                (_, None, None) => (progress(cx, subject)),
                            }
                            @if let Some(at) = deadline { " It expires " (cx.ago(at.0)) "." }
                        }
                    }

                    @if let Some(approval) = self.approval { (approvals::subject(approval)) }
                    @if let Some(bytes) = payload.filter(|bytes| self.approval.is_some() && !bytes.is_empty()) {
                        div.asked { (json::value(bytes, None)) }
                    }
                    div.row.end {
                        @match (self.approval, first) {
                            (Some(approval), _) if !approval.needs_review => {
                                (approvals::buttons(cx, approval, approvals::Place::Execution))
                            },
                            (_, Some(blocker)) => (remedy(cx, subject, blocker, true)),
                            _ => {},
                        }
                    }
                }

                @if let Err(error) = &subject.explanation { (failed(error)) }
                @if let Some(approval) = self.approval { (approvals::votes(cx, approval)) }
                @if let Some(line) = line { (shell(&line)) }

                @if self.blockers.len() > 1 || !self.warnings.is_empty() {
                    // List the further blockers and the warnings.
                    ul.also { @for blocker in self.blockers.iter().skip(1).chain(self.warnings) {
                        @let own = heading(blocker, subject.state()).1.max(Tone::Late);
                        @let tone = if self.warnings.contains(blocker) { Tone::Late } else { own };
                        li {
                            (mark(if tone == Tone::Late { "warning" } else { "info" }, tone, "Also"))
                            p {
                                (detail(cx, blocker))
                                @if let Some(line) = blocker.command.as_ref().filter(|_| is_new(blocker)) {
                                    small { code { (line) } " " (copy("Copy the command", line)) }
                                }
                            }
                            @if is_new(blocker) { (remedy(cx, subject, blocker, false)) }
                        }
                    } }
                }
            }
        }
    }
}

fn detail(cx: &Cx, blocker: &Blocker) -> Html {
    // The heading has said that it waits for a message.
    let topics = blocker.detail.strip_prefix("it waits for a message on ");
    html! {
        @match topics.map(|topics| topics.split_once("; ").unwrap_or((topics, ""))) {
            Some((topics, rest)) => {
                "The handler is listening on " code.tag.wrap { (topics) } ". "
                @if !rest.is_empty() { (as_sentence(rest)) }
            },
            None => (as_sentence(&blocker.detail)),
        }
        @if let Some(at) = blocker.changes_at { " This lasts until " (cx.minute(at.0)) ", " (cx.ago(at.0)) "." }
    }
}

fn progress(cx: &Cx, subject: &Subject) -> Html {
    html! {
        @if let Some(progress) = &subject.status.progress {
            @if let Some(share) = progress.percent { (gauge(share.into(), 100, Tone::Run)) (share) " % " }
            @if let Some(message) = &progress.message { (message) " " }
            span.faint { "reported " (cx.ago(progress.updated_at)) }
        } @else if let Some(at) = subject.status.started_at_ms {
            "It started " (cx.ago(at)) "."
        }
    }
}

/// Returns the button or the link that does what the blocker's command does.
fn remedy(cx: &Cx, subject: &Subject, blocker: &Blocker, is_main: bool) -> Html {
    // These are the words of the command after `leasehold`.
    let words: Vec<_> = blocker.command.iter().flat_map(|line| line.split(' ').skip(1)).collect();
    let lane = &subject.status.info.lane_id;
    let flow = subject.status.info.flow_id.map(|id| cx.links.flow(id));

    // `asks` is a button with a confirmation, and `shows` is a link. `offers` is the button of an action on this
    // execution, if that action is available.
    let asks =
        |text: &str, to: Link| html! { a.button.main[is_main] href=(to.back_to(&cx.here)) data-dialog { (text) "…" } };
    let shows = |text: &str, to: Link| html! { a.link href=(to) { (text) } };
    let offers = |action: Action| {
        html! {
            @if action.is_offered(cx, subject) { (asks(action.label(), action.link(cx, subject))) }
        }
    };

    match (&words[..], flow) {
        (["promote", ..], _) => offers(Action::Promote),
        (["resume", ..], _) => offers(Action::Resume),
        (["release-hold", ..], _) => offers(Action::Release),
        // The command replays another execution: a failed undo, or a child if it has options.
        (["replay", id], _) if *id != subject.id.plain() => shows("Show the undo", cx.links.executions().at(id)),
        (["replay", id, ..], _) if *id != subject.id.plain() => shows("Show the child", cx.links.executions().at(id)),
        (["replay", _, _, ..] | ["steps", ..], _) if Action::Replay.is_offered(cx, subject) => html! {
            @if let Some(from) = subject.explanation.as_ref().ok().and_then(|found| found.replay_from.as_ref()) {
                (asks(&format!("Replay from {}", from.name), Action::Replay.link(cx, subject).with("step", from.seq)))
            }
        },
        (["replay", ..], _) => offers(Action::Replay),
        (["send", ..], _) => offers(Action::Send),

        (["flow", "replay", ..], Some(flow)) if cx.may(Scope::Operate) => asks("Replay the flow", flow.at("replay")),
        (["flow", ..], Some(flow)) => shows("Show the flow", flow),
        (["explain" | "cancel", id], _) => {
            let is_parent = subject.terms.parent_id == id.parse().ok();
            let other =
                if blocker.cause.starts_with("dependency_") { "Show that member" } else { "Show that execution" };
            shows(if is_parent { "Show its parent" } else { other }, cx.links.executions().at(id))
        }

        (["actor", ..], _) => html! { @if let Some((_, to)) = subject.mailbox(cx) { (shows("Show the mailbox", to)) } },
        (["tasks", ..], _) => shows("Show the tasks", cx.links.tasks()),
        (["workers", ..], _) => shows("Show the workers", cx.links.workers()),
        (["budget", _, id, ..], _) => shows("Show the budget", cx.links.budget(id)),
        (["quota", "key", _, id, ..] | ["quota", _, id, ..], _) => shows("Show the quota", cx.links.quota(id)),

        // The remaining commands concern the lane, whose page a confined caller may not be allowed to open.
        _ if !cx.caller.owns_lane(lane) => html! {},
        (["lane", ..], _) if cx.may(Scope::Operate) => {
            asks("Resume the lane", cx.links.lane_state(lane.as_str(), "active"))
        }
        (["lane" | "describe-lane", ..], _) => shows("Show the lane", cx.links.lane(lane.as_str())),
        _ => html! {},
    }
}
