//! Declares every operation of the engine's API once, as a row of one table.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! The engine's traits, the access guard, the routes and the Rust client are generated from it, and so are permits,
//! capabilities and `docs/openapi.json`. `table.rs` has the rows and explains them.
//!
//! [`all`] returns the rows as data, and [`operations!`] passes them to a macro.

mod needs;
mod operation;
mod table;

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
        [needs($scope:ident, $subject:ident) $(, $key:ident $(($($value:tt)*))?)*]
    ) => {{
        let needs = ($crate::Scope::$scope, $crate::Subject::$subject);
        let row = $crate::Operation::new(stringify!($concern), stringify!($name), stringify!($method), $path, needs);
        $(let row = $crate::row!(@set row $key($($($value)*)?));)*
        row
    }};
    ($concern:ident $name:ident: $($rest:tt)*) => {
        compile_error!(concat!("the attributes of `", stringify!($name), "` must begin with `needs(Scope, Subject)`"))
    };

    // The `@set` arms apply one attribute each. `names` and `names_from` set nothing: only the access guard reads them.
    (@set $row:ident names $names:tt) => { $row };
    (@set $row:ident names_from $names:tt) => { $row };
    (@set $row:ident topic($topic:ident)) => { $row.topic(stringify!($topic)) };
    (@set $row:ident $key:ident($scope:ident)) => { $row.$key($crate::Scope::$scope) };
    (@set $row:ident $key:ident($($value:literal)?)) => { $row.$key($($value)?) };
}

/// Records a row's JSON form, such as `json(..)` or `by_hand`, in its [`Operation`]. `table.rs` explains the forms.
macro_rules! with_form {
    ($row:expr, $(sent_by_hand)?) => {
        $row
    };
    ($row:expr, like($other:ident)) => {
        $row.like(stringify!($other))
    };
    ($row:expr, $($form:tt)+) => {
        $row.own_json()
    };
}

/// Receives the whole table, and turns it into a slice of [`Operation`].
macro_rules! rows {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        #[doc = $summary:literal] $(#[doc = $line:literal])* $(#[doc(hidden)])?
        $kind:ident $name:ident $parameters:tt -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters {$(
        #[doc = $getter_summary:literal] $(#[doc = $getter_line:literal])*
        $getter:ident() -> $value:ty: GET $getter_path:literal $getter_attributes:tt;
    )*})?)*) => {
        &[$(
            $(with_form!(row!($concern $name: $method $path [$($attribute)*]), $($form $(($($json)*))?)?)
                .summary($summary)
                .details(concat!($($line, "\n"),*)),)*
            $($(row!($concern $getter: GET $getter_path $getter_attributes).own_json().summary($getter_summary),)*)?
        )*]
    };
}

const ROWS: &[Operation] = operations!(rows);

/// Commands that only the engine sends. They have no route.
///
/// `free` and `holder` select a [`Class`] of permits. The other methods set the [`Operation`] field of the same name.
const INTERNAL: &[Operation] = &[
    Operation::internal("settle").touches_flow(),
    Operation::internal("store_renewal"),
    Operation::internal("settle_delivery").free().touches_flow(),
    Operation::internal("rebase"),
    Operation::internal("grant_grace"),
    Operation::internal("stop_limit"),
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
    Operation::internal("keep_live_state").holder(),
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

/// Returns every operation of the contract, in the order of the table, without the rows marked `like`.
pub fn all() -> impl Iterator<Item = &'static Operation> + Clone {
    ROWS.iter().filter(|row| row.like.is_none())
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

/// The operations that a read token may call. Such a token lets a browser read one execution or one actor.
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
    match (find(ROWS, name), find(INTERNAL, name)) {
        (Some(row), _) | (_, Some(row)) => row,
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
        for row in ROWS.iter().chain(INTERNAL) {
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
    fn a_variant_has_the_needs_of_the_row_that_checks_it() {
        for (variant, row) in ROWS.iter().filter_map(|row| Some((row, named(row.like?)))) {
            assert_eq!((variant.scope, variant.subject, row.like), (row.scope, row.subject, None), "{}", variant.name);
        }
    }

    #[test]
    fn an_operation_whose_types_are_its_json_has_a_route_and_a_command_of_its_own() {
        for row in all().filter(|row| !row.has_own_json) {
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
