//! Draws posts. Only rules make them, so they come from the life of a spread child.

use super::sample::{samples, structs};
use crate::fixture::World;
use leasehold_core::command::ReceivePosts;
use leasehold_core::record::{Post, PostPosition};
use serde_json::json;
use std::sync::{Arc, LazyLock};

/// A spawn and its cancel.
static POSTS: LazyLock<Vec<Arc<Post>>> = LazyLock::new(|| {
    let mut world = World::new();
    let id = world.create();
    world.take(id);
    world.write(id, [json!({"kind": "spawn", "name": "a", "child": {"kind": "a", "policy": {"spread": true}}})]);
    world.give_up(id);
    world.turns(id);
    world.posts
});

samples! {
    draw;
    Post => (*POSTS[usize::from(draw.any::<bool>())]).clone();
}

structs! {
    PostPosition { epoch number index }
    ReceivePosts { home sender posts }
}
