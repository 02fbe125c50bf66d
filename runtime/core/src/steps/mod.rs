//! Defines the journal of a workflow. The rules are in `command/steps`.
//!
//! A workflow runs from its first line after every wait or crash, and skips the steps that its journal already has. The
//! engine numbers each entry with a `seq` and checks the writer's fence. The worker matches entries to steps by name.
//!
//! - To wait, a workflow parks: it releases its lease until a given time, or until the journal grows.
//! - *News* are the entries that can arrive without the worker: a child's result, a message or a wake-up.
//! - A *forget* entry invalidates earlier steps, by name or from a position on, so that they run again.
//! - A *restart* raises the journal's *floor*, below which entries no longer count and are deleted.
//! - A *spawn* entry starts a child. The child lives in its parent's partition, unless it has a mailbox or the option
//!   `spread`. It is then *posted*: the two communicate by posts. A replayed parent can *adopt* its earlier child.
//!
//! A workflow that finishes without success *unwinds*: the engine cancels its children, waits for them, and runs its
//! undos one at a time. A cancelled handler may still be running, so its lease *lingers* until the worker gives it back
//! or it expires, and the undos wait for that too. If an undo fails, its step is *kept*: a replay does not repeat it,
//! and the next unwinding retries the undo.
//!
//! Only when an execution has settled does its parent get the outcome, or its successor or `after_failure` hook start.

mod calls;
mod child;
mod entry;
mod head;
mod items;
mod marks;
mod posted;
mod stored;
mod trace;
mod value;

pub use calls::{
    Awaited, ListSteps, MessageOutcome, MessageSent, ReplaySteps, SendMessage, StepPage, StepPark, StepsWritten,
    TaskSteps, WriteOutcome, WriteSteps,
};
pub use child::ChildRequest;
pub(crate) use entry::is_of_version_2;
pub use entry::{EntryKind, NewEntry, StepEntry};
pub use head::{ChildRole, Journal, NEVER, Parent, timer_key};
pub(crate) use head::{LastWrite, Span, Unwinding, timer_name};
pub(crate) use items::items;
pub use items::task_steps;
pub use marks::KeptStep;
pub(crate) use marks::{Awaiting, Linger, Marks, Predecessor};
pub use posted::PostedSpawn;
pub(crate) use posted::{BlocksMailbox, Posted, Remains, Tie};
pub use stored::{MessageKey, PART_BYTES, StepBytes, StoredStep};
pub use value::{Binary, JsonText};

/// The capability that a worker needs to run an execution once any worker has written to its journal.
pub const STEPS_CAPABILITY: &str = "leasehold.steps";

/// The capability that a worker needs once the journal has an entry that the first version of the steps protocol lacks.
/// Executions store it among their requirements.
pub const STEPS_2_CAPABILITY: &str = "leasehold.steps.2";

/// The category of the error that a worker stores for a child or a step which the server has refused.
pub const STEP_REFUSED: &str = "step_refused";

/// Begins a step's final error if only new code can fix it, and the progress message of a child that waits for a fix.
pub const BUG_PREFIX: &str = "[programming error] ";

/// The start of the failure reason of a posted child whose partition has rejected its create.
pub(crate) const NOT_STARTED: &str = "the child could not be started: ";

/// The key and the value of the tag by which a search finds undos.
pub const UNDO_TAG: (&str, &str) = ("leasehold.role", "undo");

/// The longest time by which one write extends a lingering lease.
pub const LINGER_MS_MAX: u64 = 3_600_000;

/// The most closed topics of an execution.
pub const CLOSED_MAX: usize = 64;

/// The most failed undos that a later unwinding tries again by itself.
pub const KEPT_MAX: usize = 1024;

/// The most bytes of a name, a topic or the key of a message.
pub const NAME_BYTES_MAX: usize = crate::text::KIND_BYTES_MAX;

/// The most entries of one write.
pub const WRITE_ENTRIES_MAX: usize = 256;

/// The most spawns of one write.
pub const WRITE_SPAWNS_MAX: usize = 96;

/// The most bytes of one value, and of all values, payloads and undos of a write.
pub const VALUE_BYTES_MAX: usize = 8 << 20;

/// The most names of one `forget`.
pub const FORGET_NAMES_MAX: usize = 256;

/// The most bytes of a message's value, and of an undo.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// The most entries above the floor.
pub const JOURNAL_ENTRIES_MAX: u64 = 1_000_000;

/// The most bytes above the floor.
pub const JOURNAL_BYTES_MAX: u64 = 1 << 30;

/// The most ancestors of a child, up to the nearest detached one.
pub const DEPTH_MAX: u32 = 100;

/// The most names that a park carries.
pub const AWAITED_MAX: usize = 10;

/// The bytes after which a page of `list_steps` ends.
pub const PAGE_BYTES: usize = 4 << 20;
