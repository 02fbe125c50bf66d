//! The size of the catalogue of tasks.

use crate::fixture::{World, lane};
use leasehold_core::catalogue::{DeclareTasks, DeclaredTask, TaskDeclaration};
use leasehold_core::command::ExpireDeclaration;
use std::ops::Range;

fn declare(kinds: Range<u32>) -> DeclareTasks {
    DeclareTasks::new(kinds.map(|kind| TaskDeclaration::new(kind.to_string(), lane())).collect())
}

#[test]
fn a_full_namespace_refreshes_its_tasks_and_takes_a_new_one_after_an_expiry() {
    let mut w = World::new();
    for first in (0..4096).step_by(256) {
        assert_eq!(w.run(declare(first..first + 256)).unwrap().written, 256);
    }
    w.pass(86_400_000);
    let full = w.run(declare(4095..4097)).unwrap();
    assert_eq!(full.written, 1);
    assert_eq!(
        full.warnings,
        [r#"the task "4096" was not declared, because a namespace can declare at most 4096 tasks"#]
    );
    w.run(ExpireDeclaration { key: DeclaredTask::key_of("default", "0", lane().as_str()) }).unwrap();
    assert_eq!(w.run(declare(4096..4098)).unwrap().written, 1);
}
