//! Renders one page of the rows of a timeline.
//!
//! `rows.rs` decides which rows there are. `Timeline::draw` turns each into a `Line` with a name, notes and bars, or
//! into a remark such as an error. All bars of the page then share one time scale (`bars.rs`).

use super::Subject;
use super::answers::answers;
use super::bars::{Bar, Form, Ruler};
use super::history::{CHILDREN_MAX, toggled};
use super::journal::{Kind, Step, failure};
use super::repeats::Repeat;
use super::rows::{Branch, Group, History, Item, Row, has_lost_its_lease, pages};
use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{AttemptView, ExecutionInfo, SuspensionView};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{CloseReason, SuspensionReason};
use leasehold_core::state::{AttemptLifecycle, AttemptType, PublicState};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeSet, HashMap};

/// The maximum number of children on a page whose kind and current state are read.
const LOOKUPS_MAX: usize = 32;

/// The icon, the colour and the text that show a status.
pub(super) type Look = (&'static str, Tone, &'static str);

/// A row with a name and bars.
struct Line {
    /// Identifies the row in the URL, if the side panel can show it.
    key: Option<String>,
    look: Look,
    name: String,
    /// The length of the name's prefix, which is left out because the group's row shows it.
    stem: usize,
    notes: Vec<String>,
    bars: Vec<Bar>,
    took_ms: Option<u64>,
    /// The key that expands or collapses the row, and whether the row is expanded.
    toggle: Option<(String, bool)>,
    child_id: Option<ExecutionId>,
    is_dimmed: bool,
}

impl Line {
    fn new(look: Look, name: impl Into<String>, form: Form, start: TimestampMs, end: TimestampMs) -> Self {
        Self {
            key: None,
            look,
            name: name.into(),
            stem: 0,
            notes: Vec::new(),
            bars: vec![Bar { form, tone: look.1, start, end: end.max(start) }],
            took_ms: Some(end.since(start)),
            toggle: None,
            child_id: None,
            is_dimmed: false,
        }
    }

    /// Adds a note beside the name, if `applies` is true.
    fn note(&mut self, applies: bool, text: impl Into<String>) {
        self.notes.extend(applies.then(|| text.into()));
    }
}

/// A row that is ready to render: a line with bars, or a text across all columns.
enum Drawn {
    Line(Line),
    Remark(Tone, Html),
}

struct Timeline<'a> {
    cx: &'a Cx,
    subject: &'a Subject,
    history: &'a History,
    toggled: BTreeSet<String>,
    children: HashMap<ExecutionId, ExecutionInfo>,
    /// When the execution finished, or the current time.
    end: TimestampMs,
}

/// Renders the card of the timeline. `switch` is the row of tabs.
pub(super) async fn show(cx: &Cx, subject: &Subject, (history, notices): &(History, Html), switch: Html) -> Html {
    let toggled = toggled(cx);
    let rows = history.rows(&toggled);
    let pages = pages(&rows);
    let number = cx.query.parse::<usize>("page").ok().flatten().unwrap_or(1).clamp(1, pages.len());
    let page = pages[number - 1];

    // Build all lines first, because the time scale depends on their bars.
    let end = subject.status.completed_at_ms.unwrap_or(cx.now);
    let timeline = Timeline { cx, subject, history, toggled, children: children(cx, page).await, end };
    let drawn: Vec<_> = page.iter().map(|row| (row, timeline.draw(&row.item))).collect();
    let bars = drawn.iter().flat_map(|(_, drawn)| if let Drawn::Line(line) = drawn { &line.bars[..] } else { &[] });
    let ruler = Ruler::new(bars, (!subject.has_ended()).then_some(cx.now));

    let created = subject.status.created_at_ms;
    let to = |number: usize| cx.here.clone().with("page", number);
    let has_failure = |page: &&[Row]| page.iter().any(|row| matches!(row.item, Item::StepError(..)));
    let before: usize = pages[..number - 1].iter().map(|page| page.len()).sum();
    let beside = html! {
        small { (duration(end.since(created))) @if ruler.is_folded() { " · long waits are shortened" } }
        (switch)
    };

    let body = html! {
        (notices)
        div.wide role="group" aria-label="Timeline" tabindex="0" {
            table.trace {
                thead { tr {
                    th scope="col" { "Attempt and step" }
                    th scope="col" { span.unseen { "Time" } (ruler.axis(created)) }
                    th.num scope="col" { "Took" }
                } }
                @for part in drawn.chunk_by(|_, (next, _)| next.depth > 0) {
                    tbody data-rows="Timeline" {
                        @for (row, drawn) in part { (timeline.row(row.depth, drawn, &ruler)) }
                    }
                }
            }
        }

        @if pages.len() > 1 {
            nav.foot aria-label="Pages of the timeline" {
                small {
                    "Rows " (grouped(before as u64 + 1)) " to " (grouped((before + page.len()) as u64))
                    " of " (grouped(rows.len() as u64))
                }
                div.row.end {
                    @if let Some(at) = pages[number..].iter().position(has_failure) {
                        a.link href=(to(number + at + 1)) { "Next failure" }
                    }
                    @if number > 1 { (button("First", &to(1))) (button("Earlier", &to(number - 1))) }
                    @if number < pages.len() { (button("Later", &to(number + 1))) (button("Last", &to(pages.len()))) }
                }
            }
        }
    };

    card("Timeline", beside, body)
}

/// Reads the first children on a page. A row is still useful without this data, so errors are ignored.
async fn children(cx: &Cx, page: &[Row<'_>]) -> HashMap<ExecutionId, ExecutionInfo> {
    let ids = page.iter().filter_map(|row| if let Item::Step(_, step, ..) = row.item { step.child_id } else { None });
    let reads: Vec<_> = ids.take(LOOKUPS_MAX).map(|id| cx.engine.read_execution_info(id)).collect();
    join_all(reads).await.into_iter().flatten().flatten().map(|info| (info.execution_id, info)).collect()
}

pub(super) fn step_look(step: &Step, child: Option<&ExecutionInfo>) -> Look {
    match (step.kind, step.outcome) {
        (Kind::Message, _) => ("mail", Tone::Idle, "Arrived"),
        (Kind::Restart, _) => ("undo", Tone::Idle, "Restarted"),
        (Kind::GaveUp, _) => look(PublicState::Skipped),
        (Kind::Misuse, _) => ("warning", Tone::Late, "Bug"),
        (_, Some(outcome)) => look(outcome),
        (Kind::Sleep, None) => ("delayed", Tone::Idle, "Sleeping"),
        (_, None) => child.map_or(("waiting_children", Tone::Idle, "Open"), |child| look(child.public_state)),
    }
}

pub(super) fn attempt_look(attempt: &AttemptView, subject: &Subject) -> Look {
    match attempt.lifecycle {
        AttemptLifecycle::EndedSuccess => look(PublicState::Completed),
        AttemptLifecycle::EndedFailure => look(PublicState::Failed),
        AttemptLifecycle::EndedCancelled => look(PublicState::Cancelled),
        AttemptLifecycle::InterruptedReclaimed => ("warning", Tone::Late, "Lease lost"),
        _ => look(subject.state()),
    }
}

pub(super) fn wait_look(wait: &SuspensionView) -> (Look, &'static str) {
    let state = match wait.closed.map(|closed| closed.reason) {
        None => PublicState::Suspended,
        Some(CloseReason::Resumed) => PublicState::Completed,
        Some(CloseReason::Cancelled | CloseReason::TimedOutCancel) => PublicState::Cancelled,
        Some(_) => PublicState::Expired,
    };
    let name = match wait.reason {
        SuspensionReason::WaitingForApproval => "Approval",
        SuspensionReason::WaitingForOperatorReview => "Review",
        SuspensionReason::WaitingForSignal => "Signal",
        SuspensionReason::WaitingForCallback => "Callback",
        SuspensionReason::WaitingForToolResult => "Tool result",
        _ => "Pause",
    };
    (look(state), name)
}

/// Returns the word for the kind of a step.
pub(super) const fn noun(kind: Kind) -> &'static str {
    match kind {
        Kind::Try | Kind::Misuse | Kind::Restart => "step",
        Kind::Sleep => "sleep",
        Kind::Child => "child",
        Kind::Undo => "undo",
        Kind::Message => "message",
        Kind::Receive => "received a message",
        Kind::GaveUp => "abandoned",
        Kind::Close => "closed a topic",
    }
}

fn children_count(count: usize) -> String {
    if count == 1 { "1 child".to_owned() } else { format!("{} children", grouped(count as u64)) }
}

impl Timeline<'_> {
    fn draw(&self, item: &Item) -> Drawn {
        let subject = self.subject;
        Drawn::Line(match item {
            Item::Queued => {
                let name = if subject.has_ended() { "Never started" } else { "Not started yet" };
                Line::new(look(subject.state()), name, Form::Wait, subject.status.created_at_ms, self.end)
            }
            Item::Attempt(index, steps) => self.attempt(*index, *steps),
            Item::Wait(wait) => self.wait(wait),
            Item::Step(branch, step, is_grouped, repeat) => self.step(branch, step, *is_grouped, repeat.as_ref()),
            Item::Group(group) => self.group(group),

            Item::NoSteps => return Drawn::Remark(Tone::Idle, html! { "This child has no steps." }),
            Item::StepError(branch, step) => {
                let tone = if self.is_dimmed(branch, step) { Tone::Idle } else { step_look(step, None).1 };
                return Drawn::Remark(tone, html! { code { (step.error.as_deref().unwrap_or_default()) } });
            }
            Item::AttemptError(attempt) if has_lost_its_lease(attempt) => {
                let text = html! {
                    "The worker lost its lease"
                    @if let Some(at) = attempt.ended_at { ", and the work was reclaimed at " (self.cx.exact(at)) }
                    ". This does not count as a retry."
                };
                return Drawn::Remark(Tone::Late, text);
            }
            Item::AttemptError(attempt) => {
                let text = failure(attempt.failure_category.as_deref(), attempt.failure_reason.as_deref());
                let text = html! { "The attempt ended: " code { (text.unwrap_or_default()) } };
                return Drawn::Remark(attempt_look(attempt, subject).1, text);
            }
        })
    }

    fn attempt(&self, index: usize, steps: usize) -> Line {
        let attempts = &self.history.attempts;
        let attempt = &self.history.attempts[index];
        // An attempt without steps or waits is drawn as solid work. Any other is a thin bar that spans its rows.
        let is_plain = steps == 0 && attempt.suspended_at.is_none() && attempt.resumed_at.is_none();
        let form = if is_plain { Form::Work } else { Form::Group };
        let end = attempt.ended_at.unwrap_or(self.end);
        let name = format!("Attempt {}", u64::from(attempt.attempt_index.0) + 1);
        let mut line = Line::new(attempt_look(attempt, self.subject), name, form, attempt.started_at, end);
        line.key = Some(format!("a{}", attempt.attempt_index.0));
        line.note(true, format!("on {}", attempt.worker_id));
        line.note(attempt.attempt_type == AttemptType::Replay, "replay");

        // Add the time spent waiting before the attempt, and after it if it is the last one.
        let waited = |start, end| Bar { form: Form::Wait, tone: Tone::Idle, start, end };
        let created = (attempt.attempt_index.0 == 0).then_some(self.subject.status.created_at_ms);
        let since = index.checked_sub(1).map_or(created, |before| attempts[before].ended_at);
        line.bars.extend(since.map(|since| waited(since.min(attempt.started_at), attempt.started_at)));
        line.bars.extend((index + 1 == attempts.len() && end < self.end).then(|| waited(end, self.end)));
        line
    }

    fn wait(&self, wait: &SuspensionView) -> Line {
        let (look, name) = wait_look(wait);
        let end = wait.closed.map_or(self.end, |closed| closed.at);
        let mut line = Line::new(look, name, Form::Wait, wait.created_at, end);
        line.key = Some("w".to_owned());
        line.bars[0].tone = Tone::Ask;
        if let Some(approval) = self.subject.explanation.as_ref().ok().and_then(|it| it.approval.as_ref()) {
            let counted = crate::pages::approvals::counted(approval);
            line.note(approval.missing > 0, format!("{counted} of {}", counted + approval.missing as usize));
        }
        line.notes.extend(answers(wait));
        line
    }

    /// An unfinished sleep ends with its execution, but a child keeps running.
    fn end_of(&self, step: &Step) -> TimestampMs {
        step.end.unwrap_or(if step.kind == Kind::Sleep { self.end } else { self.cx.now })
    }

    /// Forgotten steps are dimmed. The step that failed the handler is forgotten at once, but it is dimmed only when
    /// another attempt has started.
    fn is_dimmed(&self, branch: &Branch, step: &Step) -> bool {
        let is_last = !branch.path.is_empty() || self.history.attempt_of(step) + 1 >= self.history.attempts.len();
        step.is_forgotten && !(step.is_final_failure() && is_last)
    }

    fn step(&self, branch: &Branch, step: &Step, is_grouped: bool, repeat: Option<&Repeat>) -> Line {
        let child = step.child_id.and_then(|id| self.children.get(&id));
        let form = match step.kind {
            Kind::Sleep => Form::Wait,
            Kind::Child | Kind::Undo => Form::Child,
            _ => Form::Work,
        };
        let mut line = Line::new(step_look(step, child), &step.name, form, step.start, self.end_of(step));

        // A child's row can be expanded to show its steps, up to `CHILDREN_MAX` children at once.
        let key = branch.key(step);
        let is_open = self.history.children.contains_key(&key);
        let may_open = is_open || self.history.children.len() < CHILDREN_MAX;
        line.toggle = step.child_id.filter(|_| may_open).map(|_| (key.clone(), is_open));
        line.key = Some(key);
        line.child_id = step.child_id;
        line.is_dimmed = self.is_dimmed(branch, step);

        // Inside a group, show `page/7` as `7`.
        let has_stem = is_grouped && step.is_replayable();
        line.stem = step.name.find('/').filter(|at| has_stem && at + 1 < step.name.len()).map_or(0, |at| at + 1);
        line.took_ms = line.took_ms.filter(|_| step.is_timed);
        // Name the kind, unless it is an ordinary step, or a child in a group, which shows its task's kind instead.
        line.note(noun(step.kind) != "step" && !(is_grouped && child.is_some()), noun(step.kind));
        line.notes.extend(child.map(|child| child.execution_kind.clone()));

        // The last of several tries with the same error stands for them all while the series is collapsed.
        if let Some(repeat) = repeat {
            line.toggle = Some((repeat.key.clone(), repeat.is_unfolded));
        }
        if let Some(Repeat { first, is_unfolded: false, .. }) = repeat {
            line.notes.push(format!("tries {} to {}", first.try_number, step.try_number));
            line.bars.push(Bar {
                form: Form::Group,
                tone: line.look.1,
                start: first.start.min(step.start),
                end: step.start,
            });
            line.took_ms = Some(step.stored_at.since(first.start));
        } else if step.try_number > 1 || (step.kind == Kind::Try && step.has_failed()) {
            line.notes.push(format!("try {}", step.try_number));
        }

        // Show what is left of a sleep, or the backoff before the next try.
        match (step.kind, step.wake_at) {
            (Kind::Sleep, _) if step.end.is_none() && self.subject.has_ended() => {
                line.look = look(PublicState::Skipped);
            }
            (Kind::Sleep, wake_at) => {
                line.bars[0].tone = Tone::Idle;
                let left = wake_at.filter(|_| step.end.is_none()).map_or(0, |at| at.since(self.cx.now));
                line.note(left > 0, format!("{} left", rough(left)));
            }
            (_, Some(wake_at)) => {
                line.note(true, format!("{} backoff", duration(wake_at.since(step.stored_at))));
                let end = wake_at.min(step.next_try_at.unwrap_or(self.end)).max(step.stored_at);
                line.bars.push(Bar { form: Form::Wait, tone: Tone::Idle, start: step.stored_at, end });
            }
            _ => {}
        }

        line.note(step.is_undone, "undone");
        line.notes.extend(step.note.map(str::to_owned));
        line.note(line.is_dimmed && !step.is_undone && step.error.is_none(), "forgotten");
        line
    }

    fn group(&self, group: &Group) -> Line {
        let steps = || group.steps.iter();
        let look = match (group.failed, group.open) {
            (0, 0) => look(PublicState::Completed),
            (0, _) => ("waiting_children", Tone::Run, "Open"),
            _ => look(PublicState::Failed),
        };
        let start = steps().map(|step| step.start).min().unwrap_or(self.end);
        let end = steps().map(|step| self.end_of(step)).max().unwrap_or(start);
        let mut line = Line::new(look, group.name, Form::Group, start, end);
        line.toggle = Some((group.key.clone(), group.is_unfolded));
        line.is_dimmed = group.failed == 0 && steps().all(|step| step.is_forgotten);
        let kind = group.steps[0].kind;
        line.notes.push(match kind {
            _ if steps().any(|step| step.kind != kind) => plural(group.count as u64, "step"),
            Kind::Child => children_count(group.count),
            Kind::Misuse => plural(group.count as u64, "time"),
            Kind::Receive => plural(group.count as u64, "step"),
            _ => plural(group.count as u64, noun(kind)),
        });
        line.note(group.failed > 0, format!("{} failed", grouped(group.failed as u64)));
        line.note(group.open > 0, format!("{} open", grouped(group.open as u64)));
        line
    }

    /// Returns this page's URL with one group or child expanded or collapsed.
    fn toggle_link(&self, key: &str) -> Link {
        let mut keys: Vec<_> = self.toggled.iter().map(String::as_str).filter(|other| *other != key).collect();
        keys.extend((!self.toggled.contains(key)).then_some(key));
        self.cx.here.clone().maybe("open", (!keys.is_empty()).then(|| keys.join("-")))
    }

    fn row(&self, depth: usize, drawn: &Drawn, ruler: &Ruler) -> Html {
        let class = ["attempt", "in", "in2", "in3", "in4"][depth.min(4)];
        let line = match drawn {
            Drawn::Line(line) => line,
            Drawn::Remark(tone, text) => {
                return html! { tr.note.(tone).{ "under-" (class) } { td colspan="3" { p { (text) } } } };
            }
        };

        let cx = self.cx;
        let (symbol, tone, word) = line.look;
        let notes = line.notes.join(" · ");
        let is_chosen = line.key.is_some() && line.key.as_deref() == cx.query.get("row");
        html! {
            tr.(class).chosen[is_chosen].forgotten[line.is_dimmed] {
                th scope="row" { div {
                    (mark(symbol, tone, word))
                    span.label title={ (line.name) " " (notes) } {
                        @match (&line.key, &line.toggle) {
                            (Some(key), _) => a href={ (cx.here.clone().with("row", key)) "#panel" }
                                data-soft data-choose aria-current=[is_chosen.then_some("true")]
                                aria-label=[(line.stem > 0).then_some(&line.name)] { (line.name[line.stem..]) },
                            (None, Some((key, _))) => a href=(self.toggle_link(key)) data-soft { (line.name) },
                            (None, None) => (line.name),
                        }
                        @if !notes.is_empty() { small { (notes) } }
                    }

                    @if let Some(id) = line.child_id {
                        a.tool.extra href=(cx.links.execution(id)) aria-label={ "Page of " (line.name) }
                            title="Open this execution" {
                            (icon("external"))
                        }
                    }
                    @if let Some((key, is_open)) = &line.toggle {
                        @let verb = if *is_open { "Collapse" } else { "Expand" };
                        a.tool href=(self.toggle_link(key)) data-soft aria-label={ (verb) " " (line.name) }
                            title=(verb) {
                            (icon(if *is_open { "down" } else { "right" }))
                        }
                    }
                } }
                td { (ruler.track(&line.bars)) }
                td.num { (or_dash(line.took_ms.map(duration))) }
            }
        }
    }
}
