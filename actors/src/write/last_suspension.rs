//! Builds the view of an execution's last suspension, for a claimed task and for `read_suspension`.
//!
//! A task that resumes after a suspension needs the signals that ended the wait. Sending them with the task saves the
//! worker a read. That is only an optimisation: if the task has no view, the worker reads it from the store.

use bytes::Bytes;
use leasehold_contract::{ClosedView, EngineError, EngineResult, KeyedSignal, ResumeSignal, SuspensionView};
use leasehold_core::ids::AttemptIndex;
use leasehold_core::record::{
    Execution, Record, Signal, SignalBytes, SignalKey, SignalPayload, Suspension, WaitKey, WaitRecord,
};
use leasehold_core::view::Source;

/// The largest suspension that a task carries.
const BYTES_MAX: usize = 64 << 10;

/// The estimated bytes of the names and ids of one signal.
const SIGNAL_BYTES: usize = 512;

/// Builds the view for a task from cached records.
///
/// Returns `None` if a record is not cached or the view is too large. It also does so unless the suspension belongs to
/// the current attempt or is inherited from the one just before. Looking further back would need the earlier attempts'
/// records.
pub(crate) fn cached(cache: &impl Source, execution: &Execution) -> Option<SuspensionView> {
    let find = |key: WaitKey| if let Record::Wait(record) = cache.find(&key.into())?? { Some(record) } else { None };
    let id = execution.id.uuid();
    let attempt = execution.attempt.as_ref()?;
    let WaitRecord::Waits(waits) = find(WaitKey::Waits(id))? else { return None };

    let inherits =
        |from: AttemptIndex| from.next() == attempt.index && attempt.lineage.attempt_type().inherits_suspension();
    let suspension =
        waits.current.as_ref().filter(|last| last.attempt_index == attempt.index || inherits(last.attempt_index))?;

    // The keys of the signals that the suspension has received.
    let keys = suspension.observed();
    // `pointer` is the worker's continuation metadata, which counts toward the size.
    let mut room = BYTES_MAX.checked_sub(suspension.note.pointer.as_deref().map_or(0, str::len))?;
    let signals = keys.iter().map(|key| {
        let WaitRecord::Signal(signal) = find(WaitKey::Signal(id, *key))? else { return None };
        let stored = match find(WaitKey::SignalBytes(id, *key)) {
            Some(WaitRecord::SignalBytes(stored)) => Some(stored),
            _ => None,
        };
        // It fails if the payload is not cached. The worker then reads the store.
        let signal = resume_signal(&signal, stored.as_deref()).ok()?;
        room = room.checked_sub(signal_bytes(&signal))?;
        Some(signal)
    });
    Some(view(suspension, &keys, signals.collect::<Option<_>>()?))
}

/// Estimates the size of a view.
pub(crate) fn bytes(view: &SuspensionView) -> usize {
    let signals: usize = view.signals.iter().map(|keyed| signal_bytes(&keyed.signal)).sum();
    signals + view.continuation_metadata_pointer.as_ref().map_or(0, String::len)
}

fn signal_bytes(signal: &ResumeSignal) -> usize {
    SIGNAL_BYTES + signal.payload.as_ref().map_or(0, Bytes::len)
}

/// Builds the view of a suspension. `signals` has one entry for each of `keys`, in the same order.
pub(crate) fn view(suspension: &Suspension, keys: &[SignalKey], signals: Vec<ResumeSignal>) -> SuspensionView {
    let signals = keys.iter().zip(signals).filter_map(|(key, signal)| {
        let bound = suspension.waitpoints.iter().find(|bound| bound.waitpoint_id == key.waitpoint_id)?;
        Some(KeyedSignal { waitpoint_key: bound.waitpoint_key.as_ref().to_owned(), signal })
    });
    SuspensionView {
        suspension_id: suspension.suspension_id,
        attempt_index: suspension.attempt_index,
        reason: suspension.reason.clone(),
        requested_by: suspension.requested_by,
        created_at: suspension.created_at,
        timeout: suspension.timeout,
        continuation_metadata_pointer: suspension.note.pointer.clone(),
        satisfied_at: suspension.satisfied_at,
        closed: suspension.closed.as_ref().map(|closed| ClosedView {
            at: closed.at,
            reason: closed.reason,
            resume_trigger: closed.resume_trigger,
        }),
        signals: signals.collect(),
    }
}

/// Joins a signal with its payload.
pub(crate) fn resume_signal(signal: &Signal, stored: Option<&SignalBytes>) -> EngineResult<ResumeSignal> {
    let payload = match &signal.payload {
        None => None,
        Some(SignalPayload::Inline(bytes)) => Some(Bytes::copy_from_slice(bytes)),
        Some(SignalPayload::Stored(length)) => Some(stored_payload(signal.key, *length, stored)?),
    };
    Ok(ResumeSignal {
        signal_id: signal.key.signal_id,
        signal_name: signal.signal_name.clone(),
        signal_category: signal.signal_category.clone(),
        source_type: signal.source_type.clone(),
        source_identity: signal.source_identity.clone(),
        correlation_id: signal.correlation_id.clone(),
        accepted_at: signal.accepted_at,
        payload,
    })
}

/// Returns a signal's payload from its separate record. A missing record or a wrong length is corruption.
fn stored_payload(key: SignalKey, length: u32, stored: Option<&SignalBytes>) -> EngineResult<Bytes> {
    let stored = stored.filter(|stored| stored.bytes.len() == length as usize);
    let missing = || {
        EngineError::corruption(
            "signal",
            "payload",
            &format!("{}: the stored payload is missing or has the wrong length", key.signal_id),
        )
    };
    stored.map(|stored| Bytes::copy_from_slice(&stored.bytes)).ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::ids::ExecutionId;
    use leasehold_core::suspension::SignalEffect;
    use leasehold_core::time::TimestampMs;
    use uuid::Uuid;

    fn signal(payload: Option<SignalPayload>) -> Signal {
        Signal {
            key: SignalKey { waitpoint_id: Uuid::from_u128(1).into(), signal_id: Uuid::from_u128(2).into() },
            execution_id: ExecutionId::from_parts(0, Uuid::from_u128(3)),
            target_scope: "waitpoint".into(),
            signal_name: "go".into(),
            signal_category: "callback".into(),
            source_type: "service".into(),
            source_identity: "billing".into(),
            correlation_id: Some("c-1".into()),
            idempotency_key: None,
            created_at: TimestampMs(1),
            accepted_at: TimestampMs(2),
            payload,
            payload_encoding: "json".into(),
            observed_effect: SignalEffect::ResumeConditionSatisfied,
        }
    }

    fn stored(key: SignalKey, bytes: &[u8]) -> SignalBytes {
        SignalBytes { key, bytes: bytes.to_vec(), execution_id: ExecutionId::from_parts(0, uuid::Uuid::nil()) }
    }

    #[test]
    fn a_payload_is_shown_as_it_was_sent_wherever_it_lies() {
        let inline = signal(Some(SignalPayload::Inline(b"\0x".to_vec())));
        assert_eq!(resume_signal(&inline, None).unwrap().payload.unwrap(), &b"\0x"[..]);
        let apart = signal(Some(SignalPayload::Stored(3)));
        let shown = resume_signal(&apart, Some(&stored(apart.key, b"abc"))).unwrap();
        assert_eq!(shown.payload.unwrap(), &b"abc"[..]);
        assert_eq!((shown.accepted_at, shown.correlation_id.as_deref()), (TimestampMs(2), Some("c-1")));
        assert_eq!(resume_signal(&signal(None), None).unwrap().payload, None);
    }

    #[test]
    fn a_payload_that_is_gone_or_cut_is_corruption() {
        let apart = signal(Some(SignalPayload::Stored(3)));
        for bytes in [None, Some(stored(apart.key, b"ab"))] {
            assert_eq!(resume_signal(&apart, bytes.as_ref()).unwrap_err().code(), "corruption");
        }
    }
}
