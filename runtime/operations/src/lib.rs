//! The table of operations: each is declared here once.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! Permits, capabilities, spans, routes, test coverage and `docs/openapi.json` derive from it.
//!
//! The older operations in `written.rs` have hand-written trait methods and wire types. For the *derived* operations in
//! `table/`, the trait method, route, client method and CLI command are generated from the row.
//!//! [`all`] returns the rows as data. [`operations!`] and [`derived_operations!`] pass them to a macro.

mod needs;
mod operation;
mod table;
mod written;

pub use needs::{Scope, Subject};
pub use operation::{Class, LeaseFields, Operation, Tier};

/// Turns one row of the table into an [`Operation`].
///
/// A row begins with the scope and the subject that it needs:
///
/// ```
/// use leasehold_operations::{Operation, row};
/// const ROW: Operation = row!(reads count: GET "/v1/count" [needs(Read, Server)]);
/// assert_eq!(ROW.scope.name(), "read");
/// ```
///
/// Without them it does not compile, so no route can forget its check:
///
/// ```compile_fail
/// use leasehold_operations::{Operation, row};
/// const ROW: Operation = row!(reads count: GET "/v1/count" [everyday]);
/// assert_eq!(ROW.scope.name(), "read");
/// ```
#[macro_export]
macro_rules! row {
    ($concern:ident $name:ident: $method:ident $path:literal
        [needs($scope:ident, $subject:ident) $(, $key:ident $(($value:tt))?)*]
    ) => {
        $crate::Operation::new(
            stringify!($concern),
            stringify!($name),
            stringify!($method),
            $path,
            ($crate::Scope::$scope, $crate::Subject::$subject),
        )
        $(.$key($($crate::row!(@value $key $value))?))*
    };
    ($concern:ident $name:ident: $($rest:tt)*) => {
        compile_error!(concat!("the attributes of `", stringify!($name), "` must begin with `needs(Scope, Subject)`"))
    };
    (@value topic $module:ident) => { stringify!($module) };
    (@value or $scope:ident) => { $crate::Scope::$scope };
    (@value and $scope:ident) => { $crate::Scope::$scope };
    (@value $key:ident $value:expr) => { $value };
}

macro_rules! rows {
    ($($concern:ident { $($name:ident: $method:ident $path:literal $attributes:tt;)* })*) => {
        &[$($(row!($concern $name: $method $path $attributes),)*)*]
    };
}

macro_rules! derived_rows {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $(#[doc = $summary:literal] $(#[doc = $line:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {
        &[$($(row!($concern $name: $method $path $attributes).summary($summary).details(concat!($($line, "\n"),*)),)*)*]
    };
}

const WRITTEN: &[Operation] = operations!(rows);
const DERIVED: &[Operation] = derived_operations!(derived_rows);

/// Commands that only the engine sends.
const INTERNAL: &[Operation] = &[
    Operation::internal("settle").touches_flow(),
    Operation::internal("store_renewal"),
    Operation::internal("settle_delivery").free().touches_flow(),
    Operation::internal("rebase"),
    Operation::internal("grant_grace"),
    Operation::internal("stop_limit"),
    Operation::internal("name_limit"),
    Operation::internal("adjust_quota_key"),
    Operation::internal("ask_limit").free(),
    Operation::internal("claim_admitted").free().touches_flow(),
    Operation::internal("tend_limit").free(),
    Operation::internal("apply_effects").free().touches_flow(),
    Operation::internal("defer"),
    Operation::internal("receive_posts").free().touches_flow(),
    Operation::internal("run_deferred").free().touches_flow(),
    Operation::internal("act_in_bulk").touches_flow(),
    Operation::internal("keep_bulk"),
    Operation::internal("keep_cut_off"),
    Operation::internal("cancel_in_group").touches_flow(),
    Operation::internal("advance_journal").touches_flow(),
    Operation::internal("start_hook").grows(),
    Operation::internal("tend_mailbox"),
    Operation::internal("note_loss"),
    Operation::internal("change_schedule"),
    Operation::internal("fire_schedule").grows().touches_flow(),
    Operation::internal("index_tags"),
    Operation::internal("age"),
    Operation::internal("give_round"),
    // A flood of creates must not keep an operator from closing its lane.
    Operation::internal("apply_lane_order").holder(),
    Operation::internal("settle_lane_order").holder(),
    Operation::internal("sweep_workers"),
    Operation::internal("expire_declaration"),
    Operation::internal("remove_executions"),
    Operation::internal("purge_execution"),
    Operation::internal("remove_flow").touches_flow(),
    Operation::internal("recount_flow").touches_flow(),
    Operation::internal("dismiss_reminders"),
    Operation::internal("save_sweep"),
    Operation::internal("trim_log"),
    Operation::internal("erase_step"),
    Operation::internal("admit").grows(),
    Operation::internal("advance_flow").touches_flow(),
    Operation::internal("build_flow").grows().touches_flow(),
    // A flood must not keep an operator from revoking a key, nor from any call that is audited.
    Operation::internal("change_api_key").holder(),
    Operation::internal("begin_audit").holder().grows(),
    Operation::internal("end_audit").holder(),
    Operation::internal("trim_audit"),
    Operation::internal("seed_signing_secret"),
];

/// Returns every operation of the contract, in the order of the table.
pub fn all() -> impl Iterator<Item = &'static Operation> + Clone {
    WRITTEN.iter().chain(DERIVED)
}

/// Returns the scopes of which a request on a route needs at least one. It is empty for a route outside the table.
///
/// The request then selects one of the route's rows, which may need more.
pub fn scopes_of_route(method: &str, path: &str) -> Vec<Scope> {
    let mut scopes = Vec::new();
    let rows = all().filter(|row| (row.method, row.path) == (method, path));
    for scope in rows.flat_map(|row| [Some(row.scope), row.or_scope]).flatten() {
        if !scopes.contains(&scope) {
            scopes.push(scope);
        }
    }
    scopes
}

/// The operations that a read token opens, each for its one execution or actor.
pub const OF_READ_TOKEN: [&str; 8] = [
    "follow_execution",
    "read_stream",
    "tail_stream",
    "read_summary",
    "read_execution_state",
    "get_execution_result",
    "read_actor",
    "watch_actor",
];

/// Returns the row of an operation or of an internal command.
///
/// # Panics
///
/// Panics for an unknown name. In a constant this is a compile error.
pub const fn named(name: &str) -> &'static Operation {
    match (find(WRITTEN, name), find(DERIVED, name), find(INTERNAL, name)) {
        (Some(row), ..) | (_, Some(row), _) | (.., Some(row)) => row,
        _ => panic!("the table of operations has no row of this name"),
    }
}

const fn find(mut rows: &'static [Operation], name: &str) -> Option<&'static Operation> {
    while let [row, rest @ ..] = rows {
        // `==` on text is not available in constants.
        if row.name.eq_ignore_ascii_case(name) {
            return Some(row);
        }
        rows = rest;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_finds_its_own_row() {
        for row in all().chain(INTERNAL) {
            assert_eq!(named(row.name), row);
        }
    }

    #[test]
    fn a_read_has_no_attribute_of_a_write() {
        for row in all().filter(|row| row.reads) {
            assert!(!(row.grows || row.mints || row.touches_flow), "{}", row.name);
        }
    }

    #[test]
    fn only_a_read_is_open_to_a_scope_that_reads() {
        for row in all().filter(|row| matches!(row.scope, Scope::Any | Scope::Read | Scope::Payloads)) {
            assert!(row.reads, "{}", row.name);
        }
    }

    #[test]
    fn the_needs_of_a_row_agree_with_its_other_columns() {
        for row in all() {
            assert!(!row.path.starts_with("/v1/admin/") || row.scope == Scope::Admin, "{}", row.name);
            assert!(row.lease_fields.is_none() || row.scope == Scope::Work, "{}", row.name);
            assert!(row.scope != Scope::Any || row.subject == Subject::Nothing, "{}", row.name);
            assert!(row.or_scope.is_none() || row.and_scope.is_none(), "{}", row.name);
        }
    }

    #[test]
    fn a_route_takes_the_scopes_of_all_its_forms() {
        let of = |name| scopes_of_route(named(name).method, named(name).path);
        assert_eq!(of("cancel"), [Scope::Submit, Scope::Work]);
        assert_eq!(of("complete"), [Scope::Work, Scope::Operate]);
        assert_eq!(of("renew"), [Scope::Work]);
    }

    #[test]
    fn a_derived_operation_has_a_route_and_a_command_of_its_own() {
        for row in DERIVED {
            for other in all().filter(|other| *other != row) {
                assert_ne!((other.method, other.path), (row.method, row.path), "{}", row.name);
                assert!(row.cli.is_none() || other.cli != row.cli, "{}", row.name);
            }
        }
    }

    #[test]
    fn every_operation_has_one_sentence() {
        for Operation { name, summary, details, .. } in all() {
            assert!(summary.ends_with('.') && !summary.contains(". "), "{name}: {summary}");
            assert!(details.is_empty() || details.starts_with('\n'), "{name}: an empty line follows the summary");
        }
    }

    #[test]
    fn the_everyday_operations_fit_one_screen() {
        let count = all().filter(|row| row.tier == Tier::Everyday).count();
        assert!((20..=30).contains(&count), "{count}");
    }
}
