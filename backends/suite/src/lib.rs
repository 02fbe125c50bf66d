//! Provides the tests that every store must pass.
//!
//! A backend's crate implements [`TestStore`], which creates an empty store for each test, and passes that type to the
//! macros that generate the tests:
//!
//! * [`every_store!`] is for all stores.
//! * [`whole_batches!`] is for stores that commit the changes of several partitions in one transaction.
//! * [`with_membership!`] is for stores that several nodes can share as a cluster.
//! * [`with_sql!`] is for SQL stores.
//!
//! The tests write to the store through [`Engine`], a minimal stand-in for a node. A test that applies to only one
//! store stays in that store's crate, and can use the same `Engine`.

#[doc(hidden)]
pub mod commits;
mod engine;
#[doc(hidden)]
pub mod kept;
#[doc(hidden)]
pub mod membership;
#[doc(hidden)]
pub mod ownership;
#[doc(hidden)]
pub mod pages;
#[doc(hidden)]
pub mod records;
#[doc(hidden)]
pub mod sql;
#[doc(hidden)]
pub mod switch;
#[doc(hidden)]
pub mod upkeep;
#[doc(hidden)]
pub mod whole;

pub use engine::{Engine, START, TTL_MS, create_command, engine_node};

use leasehold_backend::{Backend, ManualClock, NodeRow};
use leasehold_core::command::CreateExecution;
use std::future::Future;
use std::sync::Arc;

/// The storage of one test, such as a file or a schema. Nobody else uses it while this value lives.
pub trait TestStore: Sized {
    /// The backend under test.
    type Store: Backend;

    /// Creates new, empty storage.
    fn fresh() -> Self;

    /// Opens a backend on this storage, which takes its time from `clock`.
    fn open(&self, clock: &Arc<ManualClock>) -> impl Future<Output = Arc<Self::Store>>;
}

/// A test store that can imitate older releases of Leasehold, for the tests of format upgrades.
pub trait Older: TestStore {
    /// Returns a new store, as a release with this format sets it up. The format is from 3 to 7.
    fn of_format(format: u32) -> impl Future<Output = Self>;

    /// Registers a node as a release with this format does. Returns false if the store refuses it.
    fn register_older(&self, format: u32, row: &NodeRow) -> impl Future<Output = bool>;
}

/// A test store whose SQL tables another program can write.
pub trait SqlTestStore: TestStore {
    /// A statement that makes the record of every execution unreadable.
    const DAMAGE_EXECUTIONS: &'static str;
    /// Statements that each damage the row of the table `kept` whose name ends in the byte `ab`. They must leave the
    /// row whose name ends in `01` alone.
    const DAMAGE_KEPT: &'static [&'static str];

    /// Runs a statement on a connection of its own.
    fn execute(&self, statement: &'static str) -> impl Future<Output = ()>;

    /// Inserts a create into the inbox, as an application does.
    fn leave_in_inbox(&self, create: &CreateExecution) -> impl Future<Output = ()>;
}

/// Generates a test for each named function of a module. `$place` is the [`TestStore`] type that they run on.
#[doc(hidden)]
#[macro_export]
macro_rules! tests_at {
    ($place:ty, $module:ident: $($name:ident),* $(,)?) => {
        mod $module {
            #[allow(unused_imports, reason = "a place may be named by a path")]
            use super::*;
            $(#[tokio::test] async fn $name() { $crate::$module::$name::<$place>().await })*
        }
    };
}

/// Generates the tests that every store must pass, for the given [`TestStore`].
#[macro_export]
macro_rules! every_store {
    ($place:ty) => {
        $crate::tests_at!($place, records:
            every_kind_of_record_reads_back_in_the_order_asked_for,
            loading_nothing_gives_nothing,
            many_keys_are_loaded_by_one_call,
            several_loads_are_answered_as_each_alone_but_for_long_blobs,
            the_same_uuid_in_two_partitions_is_two_executions,
            the_last_write_of_a_blob_in_a_batch_counts,
            deleted_records_of_every_kind_are_gone,
            a_record_made_and_deleted_in_one_batch_is_never_written,
            index_entries_follow_the_record_through_its_life,
            an_unknown_tag_survives_the_life_of_an_execution,
        );
        $crate::tests_at!($place, kept:
            kept_records_read_back_in_the_order_asked_for_among_others,
            a_kept_record_is_written_over_and_deleted,
            a_kept_record_made_and_deleted_in_one_batch_is_never_written,
            the_largest_payload_of_a_signal_is_kept,
            kept_records_come_and_go_by_the_hundred,
            a_part_that_fails_or_is_refused_writes_no_kept_record,
            a_listed_kind_comes_in_order_and_page_by_page,
            lists_hold_one_kind_of_one_partition,
            no_list_is_longer_than_the_longest_page,
            a_list_that_does_not_exist_is_refused,
            a_range_holds_the_records_of_one_execution,
            each_family_has_partitions_of_its_own,
        );
        $crate::tests_at!($place, pages:
            groups_are_listed_once_each_and_page_by_page,
            ready_executions_come_by_rank_and_from_their_own_group,
            what_is_eligible_in_a_lane_comes_by_rank_across_requirements,
            timers_come_by_time_and_go_with_their_cause,
            active_executions_come_by_id_and_leave_when_they_end,
            expired_leases_come_by_expiry_over_all_partitions,
            executions_of_a_partition_come_by_id,
            lanes_come_by_name_once_each,
            ended_executions_come_by_time_over_all_partitions,
            events_come_in_commit_order_across_epochs,
            no_page_is_longer_than_the_longest,
        );
        $crate::tests_at!($place, upkeep:
            the_newest_come_first_whatever_their_queue_and_priority,
            removal_leaves_nothing_even_when_the_id_is_used_again_at_once,
            orphans_are_found_on_every_page_and_spared_once_they_have_a_record,
            a_log_is_trimmed_by_whole_rows_from_its_old_end,
            a_blanked_event_keeps_its_place_and_its_neighbours_until_it_is_trimmed,
            a_walk_meets_every_idempotency_key_while_they_are_deleted,
            a_new_store_remembers_its_format,
        );
        $crate::tests_at!($place, ownership:
            a_lapsed_lease_is_renewed_only_by_an_exclusive_store,
            only_a_lapsed_node_is_buried_without_proof,
            a_buried_node_does_not_come_back_by_registering,
            every_takeover_has_a_greater_epoch_at_least_the_floor,
            a_partition_that_does_not_exist_is_not_taken,
            a_live_owner_keeps_its_partition_even_when_its_lease_lapsed,
            partition_time_never_decreases_across_owners,
            all_partitions_can_be_taken_at_once,
        );
        $crate::tests_at!($place, commits:
            a_part_whose_partition_was_taken_is_refused_and_the_other_goes_through,
            a_part_with_another_nonce_is_refused,
            a_batch_sent_twice_is_applied_once,
            a_batch_that_never_arrived_has_not_landed,
            an_empty_part_is_a_commit_and_takeovers_do_not_make_it_look_lost,
            a_part_is_applied_only_if_the_store_has_its_prerequisite,
            what_was_refused_unnoticed_can_be_sent_again_under_the_new_epoch,
            an_event_number_that_exists_is_refused_for_good,
            a_thousand_changes_fit_into_one_batch,
            a_batch_may_span_every_partition,
            two_nodes_on_one_store_commit_to_their_own_partitions,
        );
    };
}

/// Generates the tests for stores that apply a batch atomically, for the given [`TestStore`].
#[macro_export]
macro_rules! whole_batches {
    ($place:ty) => {
        $crate::tests_at!($place, whole:
            every_part_of_a_buried_node_is_refused,
            a_node_nobody_registered_is_refused,
            an_impossible_change_leaves_nothing_of_its_batch_and_the_rest_goes_through_alone,
            a_caller_that_goes_away_leaves_no_open_transaction,
            an_empty_batch_advances_the_head,
            a_dead_node_that_owns_nothing_is_forgotten_in_time,
        );
    };
}

/// Generates the tests for stores that serve a cluster, for the given [`Older`] test store.
#[macro_export]
macro_rules! with_membership {
    ($place:ty) => {
        $crate::tests_at!($place, membership:
            consent_with_another_epoch_owner_or_partition_is_refused,
            a_giver_is_refused_for_what_it_gave_and_keeps_the_rest,
            a_buried_or_unknown_taker_gets_nothing,
            of_two_takers_with_the_same_consent_one_wins,
            partition_time_is_passed_on_with_consent,
            owners_come_in_the_order_of_partitions_dead_or_alive,
            the_roster_holds_unburied_nodes_with_their_latest_cards,
            a_lapsed_buried_or_unknown_member_is_not_renewed,
            a_tool_without_a_node_reads_the_roster_and_swaps_settings,
            racing_swaps_all_see_the_one_winner,
            heartbeats_may_come_from_runtimes_that_end_or_stall,
        );
        $crate::tests_at!($place, switch:
            preparing_a_store_of_format_7_leaves_it_open_to_older_programs,
            an_older_node_holds_the_switch_back_until_it_is_buried,
            the_switch_buries_a_lapsed_older_node_and_spares_the_new_ones,
            an_older_node_that_races_with_the_switch_is_seen_or_refused,
            switches_may_run_at_once_and_be_repeated,
        );
    };
}

/// Generates the tests for SQL stores, for the given [`SqlTestStore`].
#[macro_export]
macro_rules! with_sql {
    ($place:ty) => {
        $crate::tests_at!($place, sql:
            a_damaged_record_is_reported_with_its_table_and_id,
            a_damaged_kept_record_is_reported_with_its_partition_and_name,
            a_change_of_a_record_the_store_lost_is_corruption_and_leaves_nothing,
            an_inbox_entry_leaves_with_the_commit_that_creates_its_execution,
            an_inbox_entry_stays_where_its_partition_has_another_owner,
            inbox_pages_go_by_number_and_are_bounded_in_rows_and_bytes,
            an_inbox_number_is_never_used_twice,
        );
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_case_is_named_by_a_macro() {
        let (macros, _) = include_str!("lib.rs").split_once("#[cfg(test)]").unwrap();
        let modules = [
            include_str!("records.rs"),
            include_str!("kept.rs"),
            include_str!("pages.rs"),
            include_str!("ownership.rs"),
            include_str!("commits.rs"),
            include_str!("upkeep.rs"),
            include_str!("whole.rs"),
            include_str!("sql.rs"),
            include_str!("membership.rs"),
            include_str!("switch.rs"),
        ];
        for module in modules {
            let cases: Vec<&str> = module
                .lines()
                .filter_map(|line| Some(line.strip_prefix("pub async fn ")?.split_once("<P: ")?.0))
                .collect();
            assert!(!cases.is_empty());
            for case in cases {
                assert!(macros.contains(&format!("            {case},\n")), "{case} runs on no store");
            }
        }
    }
}
