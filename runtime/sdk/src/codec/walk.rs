//! Visits every value that an engine stores, still encoded. `unused.rs` uses this to find the large values that are
//! still needed, and `usage.rs` to count the values under each encryption key.

use super::encoder::{payload_of, targets};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use leasehold_contract::{
    ActorSnapshot, DescribeMailbox, Engine, EngineResult, GetSchedule, JsonText, ListActors, ListSchedules, ListSteps,
    MailboxView, ReadActor, ReadStats, ReminderView, ScheduleAnswer, ScheduleView, TailStream,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::partition::Partition;
use leasehold_core::stream::StreamCursor;

/// The page size for executions and frames.
const PAGE: u32 = 1000;
const ATTEMPTS_PAGE: usize = 100;

/// Gets each value with its *place*, a text that says where it is stored, such as `schedule default/nightly`.
#[async_trait]
pub(super) trait Visitor: Send {
    async fn value(&mut self, place: &str, data: Bytes);

    /// Returns true to also get the values that never move to object storage: reminders, signals, the failure reasons
    /// of attempts, and streamed output. They cost further requests.
    fn wants_inline(&self) -> bool {
        false
    }

    /// Visits a reminder. It has its own method, because no read returns its argument.
    fn reminder(&mut self, _place: &str, _reminder: &ReminderView) {}
}

/// Visits all values once.
pub(super) async fn walk(engine: &dyn Engine, visitor: &mut dyn Visitor) -> EngineResult<()> {
    // Fail early if the API key lacks the scope `payloads`. Other reads would silently leave the values out.
    engine.read_actor(ReadActor::new("any", "any")).await?;
    let mut walk = Walk { engine, visitor, place: String::new() };
    // The engine copies the values of reminders and schedules into new executions. Visit the executions last, so that a
    // value that moves during the walk is not missed.
    walk.actors().await?;
    walk.schedules().await?;
    walk.executions().await
}

/// Lists the actors of all pages.
pub(super) fn actors(engine: &dyn Engine) -> BoxStream<'_, EngineResult<MailboxView>> {
    let next = move |list: Option<ListActors>| async move {
        let Some(mut list) = list else { return Ok(None) };
        let page = engine.list_actors(list.clone()).await?;
        list.cursor = page.next;
        EngineResult::Ok(Some((stream::iter(page.items).map(Ok), list.cursor.is_some().then_some(list))))
    };
    stream::try_unfold(Some(ListActors::default()), next).try_flatten().boxed()
}

/// Lists the schedules of all pages.
pub(super) fn schedules(engine: &dyn Engine) -> BoxStream<'_, EngineResult<ScheduleView>> {
    let next = move |list: Option<ListSchedules>| async move {
        let Some(mut list) = list else { return Ok(None) };
        let page = engine.list_schedules(list.clone()).await?;
        list.cursor = page.next;
        EngineResult::Ok(Some((stream::iter(page.items).map(Ok), list.cursor.is_some().then_some(list))))
    };
    stream::try_unfold(Some(ListSchedules::default()), next).try_flatten().boxed()
}

/// Returns the place of an actor's state, and the state.
pub(super) async fn state(engine: &dyn Engine, actor: &MailboxView) -> EngineResult<(String, ActorSnapshot)> {
    let read = ReadActor::new(&actor.name, &actor.key).in_namespace(actor.namespace.clone());
    let stored = if actor.has_state { engine.read_actor(read).await? } else { ActorSnapshot::default() };
    Ok((format!("state {}/{}/{}", actor.namespace, actor.name, actor.key), stored))
}

/// Returns the place of a schedule, and its whole definition.
pub(super) async fn definition(engine: &dyn Engine, listed: ScheduleView) -> EngineResult<(String, ScheduleAnswer)> {
    let place = format!("schedule {}/{}", listed.namespace, listed.name);
    let mut get = GetSchedule::new(listed.name);
    get.namespace = Some(listed.namespace);
    Ok((place, engine.get_schedule(get).await?))
}

/// One pass over an engine's values.
struct Walk<'a> {
    engine: &'a dyn Engine,
    visitor: &'a mut dyn Visitor,
    /// Describes where the current values are stored.
    place: String,
}

impl Walk<'_> {
    /// Passes a value to the visitor, if there is one.
    async fn see(&mut self, data: Option<Bytes>) {
        if let Some(data) = data {
            self.visitor.value(&self.place, data).await;
        }
    }

    async fn actors(&mut self) -> EngineResult<()> {
        let mut actors = actors(self.engine);
        while let Some(actor) = actors.try_next().await? {
            if self.visitor.wants_inline() && !actor.reminders.is_empty() {
                let describe = DescribeMailbox::new(&actor.name, &actor.key).in_namespace(actor.namespace.clone());
                for reminder in self.engine.describe_mailbox(describe).await?.reminders {
                    let place = format!("reminder {}/{}/{}/{}", actor.namespace, actor.name, actor.key, reminder.name);
                    self.visitor.reminder(&place, &reminder);
                }
            }
            let (place, stored) = state(self.engine, &actor).await?;
            self.place = place;
            self.see(stored.state.as_ref().map(JsonText::bytes).cloned()).await;
        }
        Ok(())
    }

    async fn schedules(&mut self) -> EngineResult<()> {
        let mut schedules = schedules(self.engine);
        while let Some(listed) = schedules.try_next().await? {
            let (place, mut answer) = definition(self.engine, listed).await?;
            self.place = place;
            for (json, binary) in targets(answer.execution.as_mut(), answer.flow.as_mut()) {
                self.see(Some(payload_of(json.as_deref(), binary.as_deref())?)).await;
            }
        }
        Ok(())
    }

    /// Visits all executions. The engine lists them one partition at a time.
    async fn executions(&mut self) -> EngineResult<()> {
        let partitions = self.engine.read_stats(ReadStats::default()).await?.partitions;
        for index in 0..partitions {
            let mut cursor = None;
            loop {
                let page = self.engine.list_executions(Partition::flow(index), cursor, PAGE as usize).await?;
                for id in page.executions {
                    // Retention may have removed it meanwhile.
                    if let Err(error) = self.execution(id).await
                        && self.engine.read_execution_state(id).await?.is_some()
                    {
                        return Err(error);
                    }
                }
                let Some(next) = page.next_cursor else { break };
                cursor = Some(next);
            }
        }
        Ok(())
    }

    async fn execution(&mut self, id: ExecutionId) -> EngineResult<()> {
        let engine = self.engine;
        self.place = format!("execution {}", id.plain());
        self.see(Some(engine.read_execution_context(id).await?.input_payload)).await;
        self.see(engine.get_execution_result(id).await?).await;
        self.steps(id).await?;
        if self.visitor.wants_inline() {
            self.signals(id).await?;
            self.attempts(id).await?;
        }
        Ok(())
    }

    async fn steps(&mut self, id: ExecutionId) -> EngineResult<()> {
        let mut list = ListSteps::new(id);
        loop {
            let page = self.engine.list_steps(list).await?;
            for entry in page.items {
                self.see(entry.bytes().cloned()).await;
                self.see(entry.undo.as_ref().and_then(|undo| undo.bytes()).cloned()).await;
                self.see(entry.reason.map(Bytes::from)).await;
            }
            let Some(next) = page.next else { return Ok(()) };
            list.after = Some(next);
        }
    }

    async fn signals(&mut self, id: ExecutionId) -> EngineResult<()> {
        let Some(suspension) = self.engine.read_suspension(id).await? else { return Ok(()) };
        self.see(suspension.continuation_metadata_pointer.map(Bytes::from)).await;
        for keyed in suspension.signals {
            self.see(keyed.signal.payload).await;
        }
        Ok(())
    }

    async fn attempts(&mut self, id: ExecutionId) -> EngineResult<()> {
        let mut cursor = None;
        loop {
            let page = self.engine.list_attempts(id, cursor, ATTEMPTS_PAGE).await?;
            for attempt in page.attempts {
                self.see(attempt.failure_reason.map(Bytes::from)).await;
                self.frames(id, attempt.attempt_index).await?;
            }
            let Some(next) = page.next_cursor else { return Ok(()) };
            cursor = Some(next);
        }
    }

    async fn frames(&mut self, id: ExecutionId, attempt: AttemptIndex) -> EngineResult<()> {
        let mut tail = TailStream::new(id, attempt.0);
        tail.limit = Some(PAGE);
        loop {
            let page = self.engine.tail_stream(tail.clone()).await?;
            for frame in page.frames {
                tail.after = Some(StreamCursor::At(frame.id));
                self.see(Some(frame.payload.into())).await;
            }
            if !page.has_more {
                return Ok(());
            }
        }
    }
}
