//! Generates a test for each case and target.

/// Lists the cases of the file's operation. A case that is not listed is dead code, which the compiler reports.
///
/// ```text
/// crate::suite::cases! {
///     codes [execution_not_found invalid_input]
///     a_case_for_all_targets
///     #[pure] a_refusal_that_no_store_can_change
///     #[in_process] a_case_that_needs_the_engine_in_this_process
///     #[one_node] a_case_of_one_node_or_of_days_that_a_cluster_would_fill_with_pings
/// }
/// ```
///
/// `codes` names the error codes that the operation's cases reach, no more and no fewer.
/// `cargo xtask conformance` and `cargo xtask operations` read it from the source.
macro_rules! cases {
    (codes [$($code:ident)*] $($cases:tt)*) => {
        crate::suite::cases! { $($cases)* }
    };
    ($($(#[$mark:ident])? $case:ident)*) => {
        $(mod $case {
            static CASE: crate::case::Listed = crate::case::Listed {
                path: module_path!(),
                mark: stringify!($($mark)?),
                body: |case| Box::pin(super::$case(case)),
            };

            crate::suite::targets!($($mark)?);
        })*
    };
}

/// Generates the tests of a case with the given mark.
macro_rules! targets {
    (pure) => {
        crate::suite::targets!(memory = Admin, root = Root);
    };
    (in_process) => {
        crate::suite::targets!(pure);
        crate::suite::targets!(sqlite = Sqlite, postgres = Postgres);
        crate::suite::targets!(redis = Redis, valkey = Valkey, valkey_cluster = ValkeyCluster);
    };
    (one_node) => {
        crate::suite::targets!(in_process);
        crate::suite::targets!(http = Http);
    };
    () => {
        crate::suite::targets!(one_node);
        crate::suite::targets!(forwarded = Forwarded);
    };
    ($($name:ident = $target:ident),+) => {
        $(#[test]
        fn $name() {
            crate::case::run(leasehold_tests::harness::Target::$target, &CASE);
        })+
    };
}

pub(crate) use {cases, targets};
