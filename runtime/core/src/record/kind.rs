//! Numbers the kinds of records that a store holds as opaque bytes. `any.rs` gives each its type and attributes.

/// A kind of record. Its number is the first byte of every stored name, and never changes.
///
/// Format 1 used 2 to 5 for waitpoints and signals, named without their execution. Those numbers stay reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[repr(u8)]
#[expect(missing_docs, reason = "the type of each kind documents it")]
pub enum RecordKind {
    // Waits, whose types are in `WaitRecord`.
    Waits = 1,
    SuspendDedup = 6,
    Suspended = 7,
    Keyring = 8,
    Waitpoint = 9,
    Signal = 10,
    SignalBytes = 11,
    SignalDedup = 12,
    WaitpointOwner = 13,

    // Flows, whose types are in `FlowRecord`.
    Flow = 32,
    Summary = 33,
    MemberPage = 34,
    Member = 35,
    Edge = 36,
    OutPage = 37,
    InPage = 38,
    Continuation = 39,
    SiblingCancels = 40,
    PendingCancels = 41,
    Build = 42,

    // The kinds that implement `Named`.
    RetentionRules = 48,
    SweepProgress = 49,
    Horizon = 50,
    Reminder = 51,
    RemovedFlow = 52,
    LogStart = 56,
    BulkJob = 64,
    BulkRoll = 65,
    Registration = 80,
    LaneOrder = 81,
    LaneVersion = 82,
    DeclaredTask = 83,
    DeclaredKind = 84,
    DeclaredCount = 85,
    StreamHead = 88,
    StreamSummary = 89,
    StoredFrame = 90,
    Intent = 96,
    Budget = 97,
    BudgetReceipt = 98,
    BudgetReservation = 99,
    BudgetLedger = 100,
    Quota = 101,
    QuotaSlots = 102,
    LimitWaiter = 103,
    LimitAlarm = 104,
    Timer = 105,
    StepEntry = 112,
    StepBytes = 113,
    MessageKey = 114,
    BudgetHoldings = 120,
    Schedule = 121,
    ScheduleTarget = 122,
    ScheduleSet = 123,
    ApiKey = 128,
    ApiKeyName = 129,
    SigningSecret = 130,
    AuditEntry = 131,
    AuditRange = 132,
    EndedLogins = 133,
    Mailbox = 144,
    MailboxPage = 145,
    StuckMailbox = 146,
    ActorState = 147,
    PostMark = 150,
    PooledSlots = 151,
    WaitingKey = 152,
    LaneShares = 155,
    EndedCounts = 156,
    Loss = 157,
    GroupCancel = 230,
    TagEntry = 240,
    TagProgress = 241,
}

impl RecordKind {
    /// Returns the byte that opens the names of this kind.
    pub const fn byte(self) -> u8 {
        self as u8
    }
}
