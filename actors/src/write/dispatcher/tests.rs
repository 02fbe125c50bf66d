//! Tests the end of the dispatcher.

use super::*;

#[tokio::test]
async fn the_end_of_the_dispatcher_lets_its_workers_go() {
    let handle = DispatcherHandle::new(Arc::new(Routes::new([Partition::flow(0)])), 16);
    let (actor, _) = Actor::spawn(None, DispatcherActor, handle.clone()).await.unwrap();
    let (sink, mut tasks) = mpsc::channel(1);
    handle.open(board::tests::worker(), sink, 1);
    actor.stop(None);
    assert!(tasks.recv().await.is_none());
    let (sink, mut tasks) = mpsc::channel(1);
    handle.open(board::tests::worker(), sink, 1);
    assert!(tasks.recv().await.is_none(), "nobody matches any more");
}

#[tokio::test]
async fn a_panic_over_the_board_ends_the_dispatcher_with_the_next_look_at_it() {
    let handle = DispatcherHandle::new(Arc::new(Routes::new([Partition::flow(0)])), 16);
    let (_actor, ended) = Actor::spawn(None, DispatcherActor, handle.clone()).await.unwrap();
    let (sink, mut tasks) = mpsc::channel(1);
    handle.open(board::tests::worker(), sink, 1);
    let matching = handle.clone();
    std::thread::spawn(move || matching.change(|_| panic!("half a match"))).join().unwrap_err();
    handle.gone(Partition::flow(0));
    ended.await.unwrap();
    assert!(tasks.recv().await.is_none());
}
