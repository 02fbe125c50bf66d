//! Timers, streams and singletons.

use super::{
    ACT, Done, IDLE, ITEM, LATE, NOTE, PANIC, PUSH, Probe, SECOND, STOP, WORK, done, key_on, probe, serve, serve_with,
};
use crate::engine::log::Log;
use crate::nodes::lifecycle::shut_down;
use crate::nodes::rig::{Rig, pass, until};
use futures::stream;
use leasehold_sdk::live::Live;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn a_timer_ticks_at_its_rate_after_three_panics_and_leaves_no_task_behind() {
    let rig = Rig::start(1).await;
    let world = serve(&rig);
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    pass(SECOND / 2).await;
    // A partition's first actor starts one task, which wakes all its actors when it moves.
    let before = tasks() + 1;

    let probe = probe(&rig.nodes[0], "ticking");
    for _ in 0..3 {
        assert!(probe.ask(PANIC, ()).await.is_err());
    }
    probe.ask(PUSH, 1).await.unwrap();
    pass(20 * SECOND + SECOND / 2).await;
    assert_eq!((world.count("start"), world.count("tick"), tasks()), (4, 20, before + 1));

    pass(IDLE).await;
    assert_eq!((world.count("tick"), world.take().pop().unwrap().as_str(), tasks()), (119, "stop", before));
}

#[tokio::test(start_paused = true)]
async fn a_busy_actor_skips_ticks_and_gives_them_a_turn_between_messages() {
    let rig = Rig::start(1).await;
    let (world, probe) = (serve(&rig), probe(&rig.nodes[0], "ticking"));
    probe.tell(WORK, 10).await.unwrap();
    probe.tell(WORK, 10).await.unwrap();
    probe.ask(NOTE, "last".into()).await.unwrap();
    assert_eq!(world.take(), ["start", "worked", "tick", "worked", "tick", "last"]);
}

#[tokio::test(start_paused = true)]
async fn a_periodic_call_that_is_always_due_does_not_prevent_the_idle_stop() {
    fn slow_ticks(me: &mut Live<Probe>, _: u32) -> Done {
        me.every("slow", SECOND, WORK, 7);
        done(())
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, slow_ticks));
    probe(&rig.nodes[0], "a").ask(ACT, 0).await.unwrap();
    pass(IDLE + 10 * SECOND).await;
    assert_eq!(world.count("stop"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_name_replaces_or_cancels_a_timer_and_a_pending_one_prevents_the_idle_stop() {
    fn set_alarm(me: &mut Live<Probe>, seconds: u32) -> Done {
        if seconds == 0 {
            assert!(me.cancel("alarm") && !me.cancel("alarm"));
        } else {
            me.after("alarm", seconds * SECOND, NOTE, format!("alarm {seconds}"));
        }
        done(())
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, set_alarm));
    let probe = probe(&rig.nodes[0], "a");
    for seconds in [5, 0, 10, 600] {
        probe.ask(ACT, seconds).await.unwrap();
    }
    pass(599 * SECOND).await;
    assert_eq!(world.take(), ["start"]);
    pass(IDLE + 4 * SECOND).await;
    assert_eq!(world.take(), ["alarm 600", "stop"]);
}

#[tokio::test(start_paused = true)]
async fn timers_of_a_failed_start_never_fire_and_an_unregistered_method_is_logged() {
    fn set_forgotten(me: &mut Live<Probe>, _: u32) -> Done {
        me.after("alarm", SECOND, leasehold_sdk::Method::<Probe>::new("forgotten"), ());
        done(())
    }
    let (rig, log) = (Rig::start(1).await, Log::start());
    let world = serve_with(&rig, |builder| builder.method(ACT, set_forgotten));
    probe(&rig.nodes[0], "a").ask(ACT, 0).await.unwrap();
    world.fails_to_start.store(true, Ordering::SeqCst);
    assert!(probe(&rig.nodes[0], "ticking").ask(PUSH, 1).await.is_err());
    pass(10 * SECOND).await;
    assert_eq!(world.take(), ["start"]);
    log.has(1, &["has not registered the method", "forgotten"]);
}

#[tokio::test(start_paused = true)]
async fn a_stream_delivers_its_items_and_its_end_and_prevents_the_idle_stop_until_then() {
    let rig = Rig::start(1).await;
    let world = serve(&rig);
    probe(&rig.nodes[0], "reading").ask(PUSH, 1).await.unwrap();
    pass(3 * IDLE).await;

    let feed = world.feeds.lock().unwrap().pop().unwrap();
    for item in [7, 8] {
        feed.unbounded_send(item).unwrap();
    }
    drop(feed);
    pass(119 * SECOND).await;
    assert_eq!(world.take(), ["start", "Some(7)", "Some(8)", "None"]);
    pass(4 * SECOND).await;
    assert_eq!(world.take(), ["stop"]);
}

#[tokio::test(start_paused = true)]
async fn an_endless_stream_takes_turns_with_messages_and_does_not_delay_a_shutdown() {
    fn flood(me: &mut Live<Probe>, _: u32) -> Done {
        me.follow("feed", stream::repeat(0), ITEM);
        done(())
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, flood));
    let probe = probe(&rig.nodes[0], "a");
    probe.tell(ACT, 0).await.unwrap();
    probe.tell(NOTE, "first".into()).await.unwrap();
    probe.ask(NOTE, "second".into()).await.unwrap();
    assert_eq!(world.take()[..5], ["start", "Some(0)", "first", "Some(0)", "second"]);

    let began = Instant::now();
    shut_down(&rig.nodes[0]).await;
    assert_eq!((began.elapsed().as_secs(), world.count("stop")), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_stream_drops_the_instance() {
    fn follow_broken(me: &mut Live<Probe>, _: u32) -> Done {
        me.follow("feed", stream::repeat_with(|| -> u32 { panic!("a broken parser") }), ITEM);
        done(())
    }
    let (rig, log) = (Rig::start(1).await, Log::start());
    let _world = serve_with(&rig, |builder| builder.method(ACT, follow_broken));
    let probe = probe(&rig.nodes[0], "a");
    probe.tell(PUSH, 1).await.unwrap();
    probe.tell(ACT, 0).await.unwrap();
    assert_eq!(probe.ask(PUSH, 2).await.unwrap(), [2]);
    log.has(1, &["panicked", "a broken parser"]);
}

#[tokio::test(start_paused = true)]
async fn a_singleton_connects_again_after_every_event_and_never_twice_at_once() {
    let (rig, log) = (Rig::start(3).await, Log::start());
    let key = key_on(&rig.nodes[0], "reading");
    let world = serve_with(&rig, |builder| builder.always_running([&key]));
    let connected = async |starts| {
        until("it is connected", || (world.count("start"), world.open_feeds()) == (starts, 1)).await;
    };
    connected(1).await;
    pass(3 * IDLE).await;

    probe(&rig.nodes[1], &key).tell(PANIC, ()).await.unwrap();
    connected(2).await;
    probe(&rig.nodes[1], &key).tell(STOP, ()).await.unwrap();
    connected(3).await;
    shut_down(&rig.nodes[0]).await;
    connected(4).await;
    rig.crash(rig.runner("probe", &key)).await;
    connected(5).await;

    assert_eq!(world.take(), ["start", "start", "stop", "start", "stop", "start", "start"]);
    log.has(0, &["two connections"]);
}

#[tokio::test(start_paused = true)]
async fn a_singleton_retries_a_failed_start() {
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.always_running(["reading"]));
    world.fails_to_start.store(true, Ordering::SeqCst);
    pass(IDLE).await;
    assert_eq!(world.count("start"), 0);
    world.fails_to_start.store(false, Ordering::SeqCst);
    pass(10 * SECOND).await;
    assert_eq!(world.take(), ["start"]);
}

#[tokio::test(start_paused = true)]
async fn a_name_replaces_or_cancels_a_stream() {
    fn connect(me: &mut Live<Probe>, is_on: u32) -> Done {
        if is_on == 0 {
            assert!(me.cancel("feed"));
            return done(());
        }
        let (feed, items) = futures::channel::mpsc::unbounded();
        me.world.feeds.lock().unwrap().push(feed);
        me.follow("feed", items, ITEM);
        done(())
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, connect));
    for is_on in [1, 1, 1, 0] {
        probe(&rig.nodes[0], "a").ask(ACT, is_on).await.unwrap();
        assert_eq!(world.open_feeds(), is_on as usize);
    }
    pass(IDLE + 3 * SECOND).await;
    assert_eq!(world.take(), ["start", "stop"]);
}

#[tokio::test(start_paused = true)]
async fn a_tick_is_skipped_while_its_last_late_reply_runs_and_does_not_prevent_the_idle_stop() {
    fn tick_slowly(me: &mut Live<Probe>, seconds: u32) -> Done {
        me.every("tick", SECOND, LATE, seconds);
        done(())
    }
    let rig = Rig::start(1).await;
    let world = serve_with(&rig, |builder| builder.method(ACT, tick_slowly));
    probe(&rig.nodes[0], "a").ask(ACT, 50).await.unwrap();
    pass(IDLE + 3 * SECOND).await;
    assert_eq!(world.take(), ["start", "replied", "replied", "stop"]);
}
