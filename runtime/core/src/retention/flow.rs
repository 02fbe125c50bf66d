//! Defines what retention stores in the summary of a flow: the flow's own retention period, and how far its deletion
//! has come. A large flow is deleted over several commits, member by member.

/// The optional last fields of a flow's summary, the record that counts its members by state.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FlowRetention {
    /// The time for which the flow stays after its end.
    pub retention_ms: Option<u64>,
    /// Set once the flow's main record has been deleted. The summary then reserves the flow's id until the last member
    /// has been deleted too.
    pub removal: Option<FlowRemoval>,
}

/// The progress of removing a flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FlowRemoval {
    /// The number of the next member to delete, in the order in which they joined.
    pub member: u32,
    /// The next page to delete of that member's dependencies, which are stored in pages.
    pub page: u32,
}
