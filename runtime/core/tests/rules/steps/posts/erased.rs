//! A parent that awaits an erased child.

use super::{adopting, spread};
use crate::steps::fixture::{running, spawn};
use leasehold_core::command::{Erase, ErasePart, EraseStage};

#[test]
fn a_completed_child_that_was_erased_is_an_error_and_does_not_run_again() {
    for mut request in [spawn("charge"), spread("charge")] {
        request["child"]["payload"] = 5.into();
        let (mut world, parent) = running();
        let child = world.landed(parent, request.clone());
        world.take(child);
        world.complete_with(child, world.fence(child), Some("true".into()));
        world.land_all();

        let created_at = world.execution(child).spec.created_at;
        assert_eq!(world.run(Erase { execution_id: child, created_at, part: ErasePart::Begin }), Ok(EraseStage::Begun));
        assert_eq!(world.last_entry(parent)["value"], true, "the parent has its own copy");

        for earlier_spawn in [1, 3] {
            assert_eq!(world.landed(parent, adopting(request.clone(), earlier_spawn)), child);
            let end = world.last_entry(parent);
            assert_eq!([&end["kind"], &end["outcome"], &end["category"]], ["ended", "failed", "result_erased"]);
            assert_eq!(world.head(parent).open_children, 0);
        }
    }
}
