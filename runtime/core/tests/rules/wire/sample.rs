//! Draws values of every type that travels, valid or not, without the help of their serde forms.

use leasehold_core::error::{RefusalCause, RefusedField};
use leasehold_core::suspension::note::Notification;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use leasehold_core::bulk::{BulkAction, BulkRefusal, BulkState};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{
    Admit, AppendFrame, AppendFrameOutcome, Defer, FlowChecked, RunDeferred, SetExecutionTag,
};
use leasehold_core::flow::StateCounts;
use leasehold_core::record::flow::{FlowRecord, FlowSummary};
use leasehold_core::record::{self, NamedRecord, Record, WaitRecord};
use leasehold_core::retention::SweepProgress;
use leasehold_core::stream::{self, Frame, FrameId};
use leasehold_core::tail::Tail;
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_core::token::{SecretHex, WaitpointToken};
use leasehold_core::{ids, inbox, search, state, steps, wire};
use leasehold_generators::Dice;
use serde_json::json;

use crate::fixture::World;

/// The source of samples. It notes the variants that it draws.
pub struct Draw {
    dice: Dice,
    /// Keeps values short and sets every `Option`, for the samples that are checked in.
    plain: bool,
    /// Every variant of the enums that were met.
    pub known: RefCell<BTreeSet<&'static str>>,
    /// The variants that were drawn.
    pub reached: RefCell<BTreeSet<&'static str>>,
}

impl Draw {
    pub fn awkward(seed: u64) -> Self {
        Self { dice: Dice::new(seed), plain: false, known: RefCell::default(), reached: RefCell::default() }
    }

    pub fn plain(seed: u64) -> Self {
        Self { plain: true, ..Self::awkward(seed) }
    }

    pub fn any<T: Sample>(&self) -> T {
        T::sample(self)
    }

    /// Makes one of the named variants.
    pub fn variant<T>(&self, variants: &[Variant<T>]) -> T {
        if !self.known.borrow().contains(variants[0].0) {
            self.known.borrow_mut().extend(variants.iter().map(|(name, _)| *name));
        }
        let (name, make) = self.dice.pick(variants);
        self.reached.borrow_mut().insert(name);
        make(self)
    }

    fn pick<T: Clone>(&self, plain: T, awkward: &[T]) -> T {
        if self.plain || self.dice.one_in(3) { plain } else { self.dice.pick(awkward) }
    }

    fn several<T: Sample, C: FromIterator<T>>(&self) -> C {
        (0..self.pick(1, &[0, 2])).map(|_| self.any()).collect()
    }
}

pub type Variant<T> = (&'static str, fn(&Draw) -> T);

pub trait Sample: Sized {
    fn sample(draw: &Draw) -> Self;
}

macro_rules! samples {
    ($draw:ident; $($($type:ty),+ => $make:expr;)+) => {$($(
        impl $crate::wire::sample::Sample for $type {
            fn sample($draw: &$crate::wire::sample::Draw) -> Self {
                let _ = $draw;
                $make
            }
        }
    )+)+};
}

macro_rules! structs {
    ($($name:ident { $($field:tt)* })+) => {
        $crate::wire::sample::samples! { draw; $($name => Self { $($field: draw.any()),* };)+ }
    };
}

macro_rules! enums {
    ($($name:ident { $($variant:ident $({ $($field:tt)* })?),+ $(,)? })+) => {$(
        impl $crate::wire::sample::Sample for $name {
            fn sample(draw: &$crate::wire::sample::Draw) -> Self {
                let value = draw.variant(&[$((concat!(stringify!($name), "::", stringify!($variant)), |_draw| {
                    Self::$variant $({ $($field: _draw.any()),* })?
                })),+]);
                // Does not compile if the list lacks a variant.
                match value { $(Self::$variant { .. })|+ => value }
            }
        }
    )+};
}

macro_rules! operations {
    ($($command:ident $reply:ident { $($name:ident)+ })+) => {$(
        $crate::wire::sample::enums! { $command { $($name { 0 }),+ } $reply { $($name { 0 }),+ } }
    )+};
}

pub(super) use {enums, operations, samples, structs};

samples! {
    draw;
    () => ();
    bool => draw.dice.one_in(2);
    u8, u16, u32, u64, usize, i32, i64 => draw.pick(draw.dice.below(100) as Self, &[0, Self::MIN, Self::MAX]);
    f64 => draw.pick(0.5, &[0.1, -0.0, f64::NAN, f64::INFINITY]);
    &'static str => draw.pick("a", &["", "\0", "é\u{10ffff} \"\n", "operator_override", "manual_pause", "{\"retry\":"]);
    String, Arc<str> => draw.any::<&str>().into();
    Arc<[u8]> => draw.any::<Vec<u8>>().into();
    Bytes => Bytes::from_static(draw.pick(b"\xff\0", &[b"", b"\0", b"{\"retry\":", b"{ \"a\" : 1.0 }"]));
    uuid::Uuid => draw.dice.uuid();
    ids::AttemptId, ids::BudgetId, ids::BulkId, ids::EdgeId, ids::FlowId, ids::LeaseId, ids::NodeId, ids::QuotaPolicyId,
        ids::RequestId, ids::SignalId, ids::SuspensionId, ids::WaitpointId => Self::from_uuid(draw.any());
    ids::LaneId, ids::Namespace, ids::WorkerId, ids::WorkerInstanceId => Self::new(draw.pick("n", &[" {a}: "]));
    RefusedField => RefusalCause::IdTaken.of(draw.any::<&str>()).value(&draw.any::<u8>());
    Notification => draw.dice.pick(&[Self::Started, Self::Sent, Self::Failed]);
    ids::AttemptIndex, ids::LeaseEpoch => Self(draw.any());
    ids::ExecutionId => Self::from_parts(draw.any(), draw.any());
    FrameId => Self { ms: draw.any(), seq: draw.any() };
    search::SearchCursor => Self(draw.any(), draw.any());
    BulkAction, BulkState, record::CloseReason, record::Requester, record::ResumeTarget, record::ResumeTrigger,
        record::TimeoutBehavior, state::AttemptType, state::BlockingReason, state::LaneState, state::LifecyclePhase,
        state::PublicState, state::TerminalOutcome, stream::FrameEncoding, stream::FrameKind, stream::StreamMode
        => draw.dice.pick(Self::ALL);
    SecretHex, WaitpointToken => Self::new(draw.any::<&str>());
    leasehold_core::hook::Failure => serde_json::from_value(json!({
        "execution_id": draw.any::<ids::ExecutionId>(), "kind": "a", "lane": "b", "tags": {"c.d": "e"},
        "outcome": "failed", "reason": "f", "category": draw.any::<Option<String>>(), "replays": 1, "undos_failed": 2,
    })).unwrap();
    record::Seed => Self { hash: draw.dice.uuid().into_bytes(), lacks_payload: draw.any() };
    record::tag_index::TagProgress => draw.pick(Self::Reached(u128::MAX), &[Self::Started, Self::Complete]);
    record::tag_index::TagList => Self::new("a.b", draw.any(), draw.any()).unwrap();
    record::tag_index::TagEntry => Self { list: draw.any(), place: draw.any(), namespace: draw.any() };
    StateCounts, SweepProgress => Self::default();
    Rfc3339 => Self(TimestampMs(draw.dice.below(1 << 42) as i64));
    CapabilitySet => Self::parse_required(draw.pick(&["gpu"][..], &[&[], &["a\u{a0}", "b"]]).iter().copied()).unwrap();
    Admit => {
        // The inbox takes only a valid command. Under another id it becomes an error.
        let create = World::new().create_args();
        let id = if draw.any() { create.execution_id } else { draw.any() };
        Self::new(draw.any(), id, &inbox::encode(&create).unwrap())
    };
    AppendFrame => {
        let mut append = Self::new(draw.any(), draw.any(), draw.any::<Vec<Frame>>());
        append.sequence = draw.any();
        append
    };
    leasehold_core::command::GiveBack => {
        let mut args = Self::new(draw.any(), draw.any());
        args.started = draw.any();
        args
    };
    leasehold_core::command::GivenBack =>
        serde_json::from_value(json!({ "public_state": draw.any::<state::PublicState>() })).unwrap();
    Frame => {
        let mut frame = Self::default();
        (frame.payload, frame.encoding, frame.kind, frame.mode) = (draw.any(), draw.any(), draw.any(), draw.any());
        (frame.frame_type, frame.correlation_id, frame.patch_kind) = (draw.any(), draw.any(), draw.any());
        (frame.ttl_ms, frame.maxlen_floor, frame.maxlen_ceiling) = (draw.any(), draw.any(), draw.any());
        frame.ema_alpha = draw.any();
        frame
    };
    Record => match draw.dice.below(4) {
        0 => Self::Lane(draw.any()),
        1 => Self::Wait(WaitRecord::Keyring(Arc::default())),
        2 => Self::Flow(FlowRecord::Edge(draw.any())),
        _ => Self::Named(NamedRecord::Budget(draw.any())),
    };
    record::Extensions => if draw.pick(false, &[true]) { crate::extensions::unknown() } else { Self::default() };
    record::StoredCommand => Self::of(&draw.any::<SetExecutionTag>()).unwrap();
    record::Timer => Self::new(draw.any(), &draw.any::<Bytes>(), draw.any());
    Defer => Self::new(draw.any()).cancel(draw.any(), &draw.any::<Bytes>()).set(draw.any()).send(draw.any());
    RunDeferred => Self::new(draw.any(), draw.any());
    record::RecordKind => draw.dice.pick(Self::NAMED);
    // The last three have no public constructor.
    AppendFrameOutcome => serde_json::from_value(json!({
        "stream_id": draw.any::<FrameId>(),
        "frame_count": draw.any::<u64>(),
        "summary_version": draw.any::<Option<u64>>(),
    }))
    .unwrap();
    BulkRefusal => serde_json::from_value(json!({ "execution_id": draw.any::<ids::ExecutionId>(), "error": "e" })).unwrap();
    FlowChecked => {
        #[derive(serde::Serialize)]
        struct Fields {
            summary: FlowSummary,
            page: u32,
        }
        wire::decode_answer(&wire::encode(&Fields { summary: draw.any(), page: draw.any() }).unwrap()).unwrap()
    };
}

/// Samples of structs that only their constructors can make.
macro_rules! filled {
    ($draw:ident; $($type:ty = $make:expr => { $($field:ident)* })+) => {
        $crate::wire::sample::samples! { $draw; $($type => {
            #[allow(unused_mut, reason = "a constructor may take all fields")]
            let mut value: Self = $make;
            $(value.$field = $draw.any();)*
            value
        };)+ }
    };
}

pub(super) use filled;

filled! {
    draw;
    leasehold_core::command::AppendSteps = Self::new(draw.any(), draw.any()) => {}
    steps::WriteSteps = Self::new(draw.any(), draw.any(), draw.any(), draw.any()) => { entries park linger_ms }
    leasehold_core::record::group::GroupCancel = Self::new(draw.any(), "g".to_owned(), None, draw.any()).unwrap() => { name reason }
    steps::StepPark = Self::new(draw.any()) => { wake_at waits_for }
    steps::Awaited = Self::new(draw.any(), "") => { name }
    steps::NewEntry = Self::new(draw.any()) => {
        name value value_base64 took_ms undo of reason category sleep_ms wake_at child names from floor topic
    }
    steps::StepEntry = Self::new(draw.any()) => {
        seq at name value value_base64 took_ms undo of reason category wake_at child_id undoes names from floor outcome
        by_parent topic until
    }
    steps::ChildRequest = Self::default() => {
        execution_kind payload input_payload payload_encoding lane_id priority tags policy delay_until
        execution_deadline_at detached
    }
    steps::StepsWritten = Self::new(draw.any(), draw.any(), draw.any()) => {}
    steps::SendMessage = Self::new(draw.any(), "") => { topic value value_base64 idempotency_key }
    steps::MessageSent = Self::new(draw.any(), draw.any()) => {}
    steps::ReplaySteps = Self::new(draw.any(), draw.any()) => { requested_by reason force if_replays }
    steps::JsonText = Self::new(draw.pick("1", &["null", "{ \"a\" : 1e400 }"])).unwrap() => {}
    steps::Binary = Self::new(draw.any::<Bytes>()) => {}
    steps::EntryKind = draw.dice.pick(&[
        Self::Result, Self::Spawn, Self::Forget, Self::Message, Self::GaveUp, Self::Close, Self::Kept, Self::Unknown,
    ]) => {}
    steps::WriteOutcome = draw.dice.pick(&[Self::Written, Self::Parked]) => {}
    steps::MessageOutcome = draw.dice.pick(&[Self::Sent, Self::Duplicate]) => {}
}

macro_rules! containers {
    ($draw:ident; $([$($bounds:tt)+] $type:ty => $make:expr;)+) => {$(
        impl<$($bounds)+> Sample for $type {
            fn sample($draw: &Draw) -> Self {
                $make
            }
        }
    )+};
}

containers! {
    draw;
    [T: Sample] Box<T> => Self::new(draw.any());
    [T: Sample] Arc<T> => Self::new(draw.any());
    [T: Sample] Option<T> => draw.pick(true, &[true, false]).then(|| draw.any());
    [T: Sample] Vec<T> => draw.several();
    [T: Sample + Ord] BTreeSet<T> => draw.several();
    [K: Sample + Ord, V: Sample] BTreeMap<K, V> => draw.several::<(K, V), _>();
    [A: Sample, B: Sample] (A, B) => (draw.any(), draw.any());
    [T: Sample, E: Sample] Result<T, E> => if draw.any() { Ok(draw.any()) } else { Err(draw.any()) };
    [T: Sample + Clone + Default + PartialEq] Tail<T> => Self::new(draw.any());
}
