//! Runs that hold up their schedule: slow, unclaimed and unwinding ones.

use super::*;
use leasehold_core::catalogue::{DeclineTask, Handlers};
use leasehold_core::command::AwaitHandler;
use leasehold_core::state::PublicState::{Cancelled, Waiting};

fn warnings(w: &World) -> String {
    stored(w).warnings(w.now).concat()
}

/// Returns the executions that a worker could claim.
fn waiting(w: &World) -> Vec<ExecutionId> {
    let runs = executions(w).into_iter();
    runs.filter(|run| run.vector().public_state() == Waiting).map(|run| run.id).collect()
}

#[test]
fn a_queued_time_starts_when_the_last_run_ends_so_that_a_backlog_shrinks() {
    for (target, members) in [(job(), 1), (chain(), 2)] {
        let mut w = world(&every(60), conduct(Overlap::Queue, CatchUp::All), &target);
        leap(&mut w, second(600));
        assert!(warnings(&w).contains(&format!("a is behind: the runs due since {}", Rfc3339(second(80)))));
        for run in 1..=20 {
            pass_until(&mut w, second(600 + 35 * run));
            for _ in 0..members {
                let id = waiting(&w)[0];
                w.take(id);
                w.succeed(id);
            }
            leap(&mut w, second(600 + 35 * run));
            assert_eq!(counts(&w), [run as u64 + 1, 0, 0, 0]);
        }
        assert_eq!(warnings(&w), "");
    }
}

#[test]
fn three_dropped_times_in_a_row_cause_a_warning_until_a_time_runs() {
    for (overlap, quiet_until) in [(Overlap::Skip, 399), (Overlap::Queue, 499)] {
        let mut w = world(&every(100), conduct(overlap, CatchUp::Latest), &job());
        pass_until(&mut w, second(quiet_until));
        assert_eq!((warnings(&w).as_str(), stored(&w).keeps_skipping()), ("", false));
        pass_until(&mut w, second(quiet_until + 70));
        let text = warnings(&w);
        assert!(text.contains("3 runs in a row") && text.contains(&last_run(&w).plain()), "{text}");
        assert!(stored(&w).keeps_skipping());
        w.cancel(last_run(&w));
        pass_until(&mut w, second(quiet_until + 101));
        assert_eq!(warnings(&w), "");
    }
}

#[test]
fn an_unclaimed_run_gives_way_and_a_started_one_does_not() {
    for (overlap, target) in [(Overlap::Skip, job()), (Overlap::Queue, chain())] {
        let rules = RunPolicy { catch_up_window_ms: Some(4000), ..conduct(overlap, CatchUp::Latest) };
        let mut w = world(&every(100), rules, &target);
        let (definition, salt) =
            (define(&every(100), rules, &target).unwrap().replacing_unclaimed().unwrap(), w.mint());
        w.run(StoreSchedule {
            address: address("a"),
            definition,
            salt,
            set_number: None,
            is_rollback: None,
            if_version: None,
        })
        .unwrap();
        pass_until(&mut w, second(301));
        let [id] = waiting(&w)[..] else { panic!("one run waits") };
        assert_eq!((time_of(&w.execution(id)), w.public_state(executions(&w)[0].id)), (second(300), Cancelled));
        w.lease(id);
        pass_until(&mut w, second(401));
        assert_eq!(counts(&w)[0], 3);
        put(&mut w, &every(100), rules, &target);
        assert!(!stored(&w).replaces_unclaimed());
    }
    for rules in [conduct(Overlap::Allow, CatchUp::Latest), conduct(Overlap::Queue, CatchUp::All)] {
        crate::fixture::refused(define(&every(1), rules, &job()).unwrap().replacing_unclaimed(), "invalid_input");
    }
}

#[test]
fn no_run_starts_before_the_earlier_ones_have_unwound() {
    for overlap in [Overlap::Replace, Overlap::Skip, Overlap::Queue] {
        for (first, later) in [(job(), job()), (job(), chain()), (chain(), job()), (chain(), chain())] {
            let rules = conduct(overlap, CatchUp::Latest);
            let mut w = world(&every(10), rules, &first);
            leap(&mut w, second(10));
            let id = waiting(&w)[0];
            w.take(id);
            w.write(id, [json!({"kind": "result", "name": "up", "undo": {"kind": "down"}})]);
            w.park_for(id, 1);
            put(&mut w, &every(10), rules, &later);
            if overlap != Overlap::Replace {
                w.cancel(id);
            }
            pass_until(&mut w, second(32));
            assert_eq!(waiting(&w), [], "{overlap} {first} {later}");
            assert_eq!(w.undo_all(id), "down");
            leap(&mut w, second(32));
            assert_eq!(waiting(&w).len(), 1, "{overlap} {first} {later}");
        }
    }
}

#[test]
fn a_run_without_a_handler_drops_the_times_of_ten_minutes_and_then_gives_way() {
    let mut w = world(&every(100), conduct(Overlap::Skip, CatchUp::Latest), &job());
    pass_until(&mut w, second(100));
    let (id, mut handlers) = (last_run(&w), Handlers::default());
    handlers.is_declared = true;
    let call = DeclineTask::new(id, w.lease(id).shape().unwrap().unwrap());
    w.run(AwaitHandler { call, handlers }).unwrap();
    pass_until(&mut w, second(701));
    assert_eq!((seconds(&w), w.public_state(id)), (vec![100, 700], Cancelled));
}
