//! `capabilities`: the operations and the version of the engine.

use crate::case::Case;

pub async fn every_operation_of_the_table_is_supported(case: &mut Case) {
    let table = leasehold_operations::all().map(|row| (row.name, true)).collect();
    assert_eq!(case.engine.capabilities().supports, table);
}

pub async fn the_version_is_that_of_the_build(case: &mut Case) {
    let version = case.engine.capabilities().identity.version;
    let told = format!("{}.{}.{}", version.major, version.minor, version.patch);
    assert_eq!(told, env!("CARGO_PKG_VERSION"));
}

crate::suite::cases! {
    every_operation_of_the_table_is_supported
    the_version_is_that_of_the_build
}
