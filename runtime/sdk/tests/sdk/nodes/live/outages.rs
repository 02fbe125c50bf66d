//! Store outages, which erase an actor's memory only if another node has owned its key meanwhile.

use super::{FENCE, IDLE, LATE, PUSH, PUSHED, SECOND, WORK, key_on, probe, serve};
use crate::nodes::rig::{LEASE, Rig, pass, soon, until};

#[tokio::test(start_paused = true)]
async fn a_restart_of_the_store_keeps_memory_and_fence_and_runs_no_hook() {
    for nodes in [1, 3] {
        let rig = Rig::start(nodes).await;
        let world = serve(&rig);
        let probes: Vec<_> = (0..30).map(|key| probe(&rig.nodes[0], &key.to_string())).collect();
        let mut fences = Vec::new();
        for probe in &probes {
            probe.tell(PUSH, 1).await.unwrap();
            fences.push(probe.ask(FENCE, ()).await.unwrap());
        }

        let identity = rig.nodes[0].engine.identity();
        rig.restart_store().await;
        pass(2 * LEASE).await;
        assert_ne!(rig.nodes[0].engine.identity(), identity);
        for (probe, fence) in probes.iter().zip(fences) {
            assert_eq!((probe.ask(PUSH, 2).await.unwrap(), probe.ask(FENCE, ()).await.unwrap()), (vec![1, 2], fence));
        }
        assert_eq!(world.take(), ["start"; 30]);
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_starts_without_a_lease_and_everything_continues_afterwards() {
    let rig = Rig::start(1).await;
    let (world, probe) = (serve(&rig), probe(&rig.nodes[0], "ticking"));
    let mut subscriber = probe.subscribe(PUSHED).await.unwrap();
    rig.freeze(0);
    pass(LEASE).await;
    world.take();

    let waiting = tokio::spawn(probe.ask(PUSH, 1));
    pass(10 * SECOND).await;
    assert!(world.take().is_empty() && !waiting.is_finished());

    rig.thaw(0);
    assert_eq!(waiting.await.unwrap().unwrap(), [1]);
    assert_eq!(soon(subscriber.next()).await, Some(Ok(1)), "there is no gap");
    pass(3 * SECOND).await;
    assert!(world.take().iter().all(|event| event == "tick"));
    pass(3 * SECOND).await;
    assert_eq!(world.take(), ["tick"; 3]);
}

#[tokio::test(start_paused = true)]
async fn an_idle_actor_still_stops_during_an_outage() {
    let rig = Rig::start(1).await;
    let world = serve(&rig);
    probe(&rig.nodes[0], "ticking").ask(PUSH, 1).await.unwrap();
    rig.freeze(0);
    pass(IDLE + 3 * SECOND).await;
    assert_eq!(world.count("stop"), 1);
}

#[tokio::test(start_paused = true)]
async fn an_instance_ends_if_another_node_has_owned_its_key_even_if_the_key_comes_back() {
    for is_clustered in [true, false] {
        let mut rig = Rig::start(if is_clustered { 2 } else { 1 }).await;
        if !is_clustered {
            rig.add_node(false).await;
        }
        let (world, key) = (serve(&rig), key_on(&rig.nodes[0], "key"));
        let old_fence = probe(&rig.nodes[0], &key).ask(FENCE, ()).await.unwrap();
        probe(&rig.nodes[0], &key).ask(PUSH, 1).await.unwrap();

        rig.freeze(0);
        until("it is taken over", || rig.nodes[1].runs("probe", &key)).await;
        assert_eq!(probe(&rig.nodes[1], &key).ask(PUSH, 2).await.unwrap(), [2]);
        rig.crash(1).await;
        pass(2 * LEASE).await;
        rig.thaw(0);

        assert_eq!(probe(&rig.nodes[0], &key).ask(PUSH, 3).await.unwrap(), [3]);
        assert!(probe(&rig.nodes[0], &key).ask(FENCE, ()).await.unwrap() > old_fence);
        assert_eq!(world.take(), ["start", "start", "stop", "start"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_become_the_standby_stops_its_actors() {
    let mut rig = Rig::start(1).await;
    rig.add_node(false).await;
    let world = serve(&rig);
    probe(&rig.nodes[0], "a").ask(PUSH, 1).await.unwrap();
    rig.freeze(0);
    until("it is taken over", || rig.nodes[1].runs("probe", "a")).await;
    rig.thaw(0);
    pass(LEASE).await;
    assert_eq!(world.take(), ["start", "stop"]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_the_store_breaks_no_call_between_nodes() {
    let rig = Rig::start(3).await;
    let _world = serve(&rig);
    let [busy, steady] = ["busy", "steady"].map(|prefix| probe(&rig.nodes[0], &key_on(&rig.nodes[1], prefix)));
    let late = tokio::spawn(steady.ask(LATE, 20));
    let running = tokio::spawn(busy.ask(WORK, 10));
    pass(SECOND).await;
    let queued = tokio::spawn(busy.ask(PUSH, 7));
    pass(SECOND).await;

    rig.restart_store().await;
    for item in 0..1000 {
        steady.tell(PUSH, item).await.unwrap();
        pass(SECOND / 100).await;
    }
    assert_eq!(steady.ask(PUSH, 1000).await.unwrap(), (0..=1000).collect::<Vec<_>>());
    assert_eq!((late.await.unwrap(), running.await.unwrap(), queued.await.unwrap()), (Ok(20), Ok(()), Ok(vec![7])));
}

#[tokio::test(start_paused = true)]
async fn a_call_to_a_node_that_freezes_fails_long_before_its_timeout() {
    let rig = Rig::start(2).await;
    let _world = serve(&rig);
    let running = tokio::spawn(probe(&rig.nodes[0], &key_on(&rig.nodes[1], "key")).ask(WORK, 10));
    pass(SECOND).await;
    rig.freeze(1);
    pass(3 * SECOND).await;
    assert!(running.is_finished() && running.await.unwrap().unwrap_err().may_have_run());
}
