//! Any MessagePack value, for tests that look into a message or change it.

use std::collections::BTreeMap;

use bytes::Bytes;
use leasehold_core::wire;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

pub type Map = BTreeMap<String, Tree>;

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Tree {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    Text(String),
    Bytes(Bytes),
    List(Vec<Tree>),
    Map(Map),
}

impl Tree {
    pub fn of(bytes: &[u8]) -> Self {
        wire::decode_answer(bytes).unwrap()
    }

    pub fn bytes(&self) -> Bytes {
        wire::encode(self).unwrap()
    }

    /// Visits every map, inner ones first.
    pub fn each_map(&mut self, visit: &mut dyn FnMut(&mut Map)) {
        match self {
            Self::List(items) => items.iter_mut().for_each(|item| item.each_map(visit)),
            Self::Map(map) => {
                for value in map.values_mut() {
                    value.each_map(visit);
                }
                visit(map);
            }
            _ => {}
        }
    }

    /// Removes the fields that are nil. A map of one entry may be a variant, and stays.
    pub fn without_nils(mut self) -> Self {
        self.each_map(&mut |map| {
            if map.len() > 1 {
                map.retain(|_, value| *value != Self::Nil);
            }
        });
        self
    }
}

struct Any;

macro_rules! scalars {
    ($($visit:ident($type:ty) => $make:expr;)+) => {$(
        fn $visit<E>(self, value: $type) -> Result<Tree, E> {
            Ok($make(value))
        }
    )+};
}

impl<'de> Visitor<'de> for Any {
    type Value = Tree;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("any value")
    }

    scalars! {
        visit_bool(bool) => Tree::Bool;
        visit_u64(u64) => Tree::Unsigned;
        visit_i64(i64) => Tree::Signed;
        visit_f64(f64) => Tree::Float;
        visit_str(&str) => |text: &str| Tree::Text(text.into());
        visit_bytes(&[u8]) => |bytes| Tree::Bytes(Bytes::copy_from_slice(bytes));
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Nil)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Tree, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(Tree::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<Tree, A::Error> {
        Map::deserialize(MapAccessDeserializer::new(entries)).map(Tree::Map)
    }
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Any)
    }
}
