//! The actions on one execution: their buttons, their confirmation pages and their handlers.
//!
//! `question` renders an action's confirmation page, and `change` handles its `POST`. The form carries what the page
//! showed, such as the replay count or the current wait. So a form that is submitted late cannot change a later run or
//! wait.

use super::{Subject, group, id, reason_field, replay, restart};
use crate::fields::refused;
use crate::prelude::*;
use crate::typed_time;
use leasehold_contract::{
    CancelExecution, ChangePriority, CommandSource, FenceTriple, HoldExecution, JsonText, ReadExecutionPolicy,
    ReleaseHold, RescheduleExecution, ResumeExecution, SendMessage,
};
use leasehold_core::ids::{ExecutionId, SignalId};
use leasehold_core::record::ResumeTrigger;
use leasehold_core::state::{OwnershipState, PublicState};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Restart,
    Cancel,
    Replay,
    Promote,
    Reschedule,
    Priority,
    Hold,
    Release,
    Resume,
    Send,
    CancelGroup,
}

impl Action {
    /// The first three are shown beside the title, and the others in a menu.
    pub const ALL: [Self; 11] = [
        Self::Restart,
        Self::Cancel,
        Self::Replay,
        Self::Promote,
        Self::Reschedule,
        Self::Priority,
        Self::Hold,
        Self::Release,
        Self::Resume,
        Self::Send,
        Self::CancelGroup,
    ];

    /// Returns the action's name in URLs and CLI commands, its label, and the scope that it needs.
    const fn row(self) -> (&'static str, &'static str, Scope) {
        match self {
            Self::Restart => ("restart", "Restart", Scope::Operate),
            Self::Cancel => ("cancel", "Cancel", Scope::Submit),
            Self::Replay => ("replay", "Replay", Scope::Operate),
            Self::Promote => ("promote", "Run now", Scope::Operate),
            Self::Reschedule => ("reschedule", "Reschedule", Scope::Operate),
            Self::Priority => ("priority", "Change the priority", Scope::Operate),
            Self::Hold => ("hold", "Hold", Scope::Operate),
            Self::Release => ("release-hold", "Release the hold", Scope::Operate),
            Self::Resume => ("resume", "Resume", Scope::Operate),
            Self::Send => ("send", "Send a message", Scope::Signal),
            Self::CancelGroup => ("cancel-all", "Cancel group", Scope::Submit),
        }
    }

    pub const fn label(self) -> &'static str {
        self.row().1
    }

    /// Returns true if the caller may do it and the execution's state allows it.
    pub fn is_offered(self, cx: &Cx, subject: &Subject) -> bool {
        use PublicState::{Active, Delayed, RateLimited, Suspended, Waiting};
        let (state, terms) = (subject.state(), &subject.terms);
        let is_open = !subject.has_ended();
        let is_held = subject.is_blocked_by("held");

        // Find out whether a replay is barred. A child may be replayable only through its parent, in which case the
        // explanation suggests a command for the parent. The execution may also have no replays left, be running its
        // undos (`unwinding`), or belong to a cancelled flow.
        let advice = subject.explanation.as_ref().ok().and_then(|found| found.blockers.first()?.command.as_ref());
        let is_attached = terms.parent_id.is_some_and(|id| advice == Some(&command(&["explain", &id.plain()])));
        let is_spent = terms.replays >= terms.max_replays;
        let is_barred =
            is_attached || is_spent || ["unwinding", "flow_cancelled"].iter().any(|it| subject.is_blocked_by(it));

        let has_steps = terms.required_capabilities.iter().any(|name| name == leasehold_contract::STEPS_CAPABILITY);

        cx.may(self.row().2)
            && match self {
                Self::Restart => {
                    subject.status.info.state_vector.ownership_state() == OwnershipState::Leased
                        && terms.check_restart().is_ok()
                }
                Self::Cancel => is_open,
                Self::CancelGroup => group::of(subject).is_ok(),
                Self::Replay => !is_open && !is_barred && (state != PublicState::Completed || !subject.is_for_actor()),
                // A workflow that is parked without a wake time has the time `NEVER`, and no delay to skip.
                Self::Promote => state == Delayed && subject.status.delay_until < Some(leasehold_core::steps::NEVER),
                Self::Reschedule => matches!(state, Waiting | Delayed | RateLimited) && !is_held && !has_steps,
                Self::Priority => is_open && state != Active,
                Self::Hold => is_open && !matches!(state, Active | Suspended) && !is_held,
                Self::Release => is_held,
                Self::Resume => state == Suspended || subject.is_blocked_by("needs_review"),
                Self::Send => is_open && (has_steps || subject.is_blocked_by("waits_for_message")),
            }
    }

    pub fn link(self, cx: &Cx, subject: &Subject) -> Link {
        cx.links.execution(subject.id).at(self.row().0)
    }

    pub fn button(self, cx: &Cx, subject: &Subject) -> Html {
        ask(self.label(), &self.link(cx, subject))
    }
}

/// Parses the path, and checks that the caller has the action's scope.
fn requested(cx: &Cx) -> EngineResult<(ExecutionId, Action)> {
    let action = Action::ALL.into_iter().find(|action| cx.path.get("action") == Some(action.row().0));
    let (id, action) = id(cx).zip(action).ok_or_else(EngineError::execution_not_found)?;
    let scope = action.row().2;
    if cx.may(scope) {
        Ok((id, action))
    } else {
        Err(Denial::ScopeMissing.error(format!("this action needs the scope `{scope}`")))
    }
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let (id, action) = requested(cx)?;
    // Read the replay count and the wait before the data that the page shows. If the execution changes in between,
    // the form carries the outdated values, and is refused.
    let replays = cx.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await?.replays;
    let wait = current_wait(cx, id, action).await?;
    let subject = Subject::read(cx, id).await?.ok_or_else(EngineError::execution_not_found)?;
    let plain = id.plain();
    let priority = subject.status.info.priority.to_string();
    let name = format!("{} {plain}", subject.kind());
    let topic = awaited_topic(&subject).unwrap_or_default();

    // Each action has a heading, a button text, further words for its CLI command, and a body.
    let (question, button, more, body): (_, _, &[&str], _) = match action {
        Action::Restart => return restart::question(cx, &subject, &name),
        Action::Replay => return replay::question(cx, &subject, replays, None).await,
        Action::CancelGroup => return group::question(cx, &subject),
        Action::Cancel => (
            format!("Cancel {name}?"),
            "Cancel the execution",
            &[],
            html! {
                p {
                    "The execution and its unfinished children are cancelled immediately, and the undos of its steps \
                     run."
                    @if subject.status.info.flow_id.is_some() { " Flow members that depend on it are skipped." }
                }
                (reason_field())
                input type="hidden" name="replays" value=(replays);
            },
        ),
        Action::Promote => (
            format!("Run {name} now?"),
            "Run now",
            &["--now"],
            html! {
                p { "This skips the execution's delay, retry backoff or next sleep." }
            },
        ),
        Action::Reschedule => (
            format!("Reschedule {name}?"),
            "Reschedule",
            &["--in", "10m"],
            html! {
                (field("Start", "start", "10m", &cx.format(cx.now, "Such as 1h30m, 13:20 or 2027-01-05T09:00, in %Z.")))
            },
        ),
        Action::Priority => (
            format!("Change the priority of {name}?"),
            "Change the priority",
            &[],
            html! {
                (field("Priority", "priority", &priority, "From 0 to 9000. Higher priorities run first."))
            },
        ),
        Action::Hold => (
            format!("Hold {name}?"),
            "Hold",
            &[],
            html! {
                p { "The execution will not start until you release it. Its deadline still applies." }
                (reason_field())
            },
        ),
        Action::Release => (
            format!("Release {name}?"),
            "Release",
            &[],
            html! {
                p { "The execution returns to its place in the queue." }
            },
        ),
        Action::Resume => (
            format!("Resume {name}?"),
            "Resume",
            &[],
            html! {
                p { "The execution continues without the signals or votes that it is waiting for." }
            },
        ),
        Action::Send => {
            let shown = if topic.is_empty() { "TOPIC" } else { &topic };
            let body = html! {
                (field("Topic", "topic", &topic, ""))
                label.field { span { "Value" } textarea.code name="value" rows="4" {} small { "Optional JSON." } }
                // This idempotency key ensures that posting the form twice sends one message.
                input type="hidden" name="key" value=(SignalId::new());
            };
            let confirm = Confirm::new(format!("Send a message to {name}?"), "Send", cx.links.execution(id), body);
            return confirm
                .command(command(&["send", &plain, shown, "--value", "JSON"]))
                .reply(cx, Section::Executions);
        }
    };

    let body = html! { (body) @if let Some(wait) = wait { input type="hidden" name="wait" value=(wait); } };
    let mut confirm = Confirm::new(question, button, cx.links.execution(id), body);
    confirm.destroys = matches!(action, Action::Cancel | Action::Resume);
    // The command line changes priorities only in bulk.
    confirm.command = (action != Action::Priority).then(|| command(&[&[action.row().0, &plain], more].concat()));
    confirm.reply(cx, Section::Executions)
}

/// Identifies the delay or suspension that the action would end. Returns `None` if the action ends neither.
async fn current_wait(cx: &Cx, id: ExecutionId, action: Action) -> EngineResult<Option<String>> {
    let time = match action {
        Action::Resume => cx.engine.read_suspension(id).await?.map(|wait| wait.created_at),
        Action::Promote | Action::Reschedule => {
            cx.engine.read_execution_status(id).await?.and_then(|status| status.delay_until)
        }
        _ => return Ok(None),
    };
    Ok(Some(time.map_or_else(|| "none".to_owned(), |at| at.0.to_string())))
}

/// Returns the topic that the execution is waiting on. The explanation has it only inside its suggested `send` command.
fn awaited_topic(subject: &Subject) -> Option<String> {
    let opening = command(&["send", &subject.id.plain()]) + " ";
    let mut blockers = subject.explanation.as_ref().ok()?.blockers.iter();
    let word = blockers.find_map(|blocker| blocker.command.as_ref()?.strip_prefix(&opening))?;

    // Remove the `--value` option, which comes before or after the topic, and then the shell's quoting.
    let word = word.strip_prefix("--value JSON -- ").or(word.strip_suffix(" --value JSON")).unwrap_or(word);
    let quoted = word.strip_prefix('\'').and_then(|word| word.strip_suffix('\''));
    Some(quoted.map_or_else(|| word.to_owned(), |text| text.replace(r"'\''", "'")))
}

fn message(cx: &Cx, id: ExecutionId) -> EngineResult<SendMessage> {
    let mut message = SendMessage::new(id, cx.form.need::<String>("topic")?);
    if let Some(text) = cx.form.get("value") {
        let json = JsonText::new(text.replace("\r\n", "\n"));
        message.value = Some(json.ok_or_else(|| refused("value", &"invalid JSON; put strings in double quotes"))?);
    }
    message.idempotency_key = cx.form.parse("key")?;
    Ok(message)
}

/// Cancels an execution with the form's reason, unless its replay count differs from `if_replays`.
pub(in crate::pages) async fn cancel(cx: &Cx, execution_id: ExecutionId, if_replays: Option<u32>) -> EngineResult<()> {
    let reason = cx.form.parse("reason")?.unwrap_or_default();
    let source = CommandSource::OperatorOverride;
    let args = CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE, if_replays };
    cx.engine.cancel_execution(args).await.map(drop)
}

/// Gives an execution the form's priority.
pub(in crate::pages) async fn set_priority(cx: &Cx, execution_id: ExecutionId) -> EngineResult<()> {
    let given = leasehold_input::priority(cx.form.need("priority")?);
    let new_priority = given.map_err(|error| refused("priority", &error))?;
    cx.engine.change_priority(ChangePriority { execution_id, new_priority }).await.map(drop)
}

pub(super) async fn change(cx: &Cx) -> Answer {
    let (execution_id, action) = requested(cx)?;
    let engine = &cx.engine;
    let reason = cx.form.parse::<String>("reason")?;

    // Refuse if the execution is no longer in the wait that the confirmation page showed.
    if let Some(seen) = cx.form.get("wait")
        && current_wait(cx, execution_id, action).await?.as_deref() != Some(seen)
    {
        return Err(EngineError::invalid_input(
            "the execution has moved on since you opened this dialog, so nothing has changed; reload the page",
        ));
    }

    let done = match action {
        Action::Cancel => {
            cancel(cx, execution_id, cx.form.parse("replays")?).await.map(|()| "Cancelled the execution.")?
        }
        Action::Restart => restart::restart(cx, execution_id, reason).await.map(|()| "Restarted the handler.")?,
        Action::CancelGroup => group::cancel(cx, execution_id, reason).await.map(|()| "Cancelled the group.")?,
        Action::Replay => return replay::replay(cx, execution_id, reason).await,
        Action::Promote => {
            engine.reschedule_execution(RescheduleExecution { execution_id, delay_until: None }).await?;
            "The execution is due now."
        }
        Action::Reschedule => {
            let start = typed_time::future(cx, "start", &cx.form.need::<String>("start")?)?;
            engine.reschedule_execution(RescheduleExecution { execution_id, delay_until: Some(start) }).await?;
            "Rescheduled the execution."
        }
        Action::Priority => set_priority(cx, execution_id).await.map(|()| "Changed the priority.")?,
        Action::Hold => {
            engine.hold_execution(HoldExecution { execution_id, reason }).await.map(|_| "The execution is on hold.")?
        }
        Action::Release => engine.release_hold(ReleaseHold { execution_id }).await.map(|_| "Released the hold.")?,
        Action::Resume => {
            let args = ResumeExecution { execution_id, trigger: ResumeTrigger::Operator, resume_delay_ms: 0 };
            engine.resume_execution(args).await.map(|_| "Resumed the execution.")?
        }
        Action::Send => engine.send_message(message(cx, execution_id)?).await.map(|_| "Sent the message.")?,
    };

    Reply::done(cx.back(cx.links.execution(execution_id)), done)
}
