//! Groups the arguments of a Lua function call by key and command, so that it writes many records with one command.
//!
//! One call commits one partition's changes, and has thousands of short arguments. Those of one Redis command on one
//! key ([`Kind`]) are packed into one buffer, which is reused for the next call.

use crate::keys::Kind;
use leasehold_backend::StoreResult;
use redis::Cmd;
use std::collections::BTreeMap;

/// A sorted set that gains this many members in one call is converted to a skip list (see
/// [`Groups::unpack_busy_sets`]).
const BUSY_MEMBERS: usize = 8;

/// Exceeds the default of `zset-max-listpack-value`. No member of the store consists of these bytes.
const LONG_MEMBER: [u8; 65] = [0xff; 65];

/// A command of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verb {
    HSet,
    HDel,
    ZAdd,
    ZRem,
    XAdd,
    XTrim,
    /// Removes the members between two bounds. It is not a Redis command: the Lua function implements it with commands
    /// that the store needs anyway.
    ZTrim,
}

impl Verb {
    const fn as_str(self) -> &'static str {
        match self {
            Self::HSet => "HSET",
            Self::HDel => "HDEL",
            Self::ZAdd => "ZADD",
            Self::ZRem => "ZREM",
            Self::XAdd => "XADD",
            Self::XTrim => "XTRIM",
            Self::ZTrim => "ZTRIM",
        }
    }
}

/// Arguments of one command.
#[derive(Debug)]
pub(crate) struct Arguments {
    /// All arguments, concatenated.
    bytes: Vec<u8>,
    /// The offset at which each argument ends.
    ends: Vec<usize>,
}

impl Default for Arguments {
    /// Starts with room for a record. The encoder appends a few bytes at a time.
    fn default() -> Self {
        Self { bytes: Vec::with_capacity(1024), ends: Vec::with_capacity(32) }
    }
}

impl Arguments {
    /// Adds an argument.
    pub(crate) fn push(&mut self, argument: &[u8]) {
        self.bytes.extend_from_slice(argument);
        self.ends.push(self.bytes.len());
    }

    /// Adds the id of a stream's entry.
    pub(crate) fn push_entry_id(&mut self, epoch: u64, number: u64) {
        let mut digits = itoa::Buffer::new();
        self.bytes.extend_from_slice(digits.format(epoch).as_bytes());
        self.bytes.push(b'-');
        self.push(digits.format(number).as_bytes());
    }

    /// Adds what `write` appends as one argument.
    ///
    /// # Errors
    ///
    /// Those of `write`.
    pub(crate) fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>) -> StoreResult<()>) -> StoreResult<()> {
        write(&mut self.bytes)?;
        self.ends.push(self.bytes.len());
        Ok(())
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut begin = 0;
        self.ends.iter().map(move |end| &self.bytes[std::mem::replace(&mut begin, *end)..*end])
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }
}

/// All writes to one partition, by key, command and *turn*. The turn numbers the repetitions of a command that cannot
/// take all arguments at once, such as `XADD`.
#[derive(Debug, Default)]
pub(crate) struct Groups(BTreeMap<(Kind, Verb, usize), Arguments>);

impl Groups {
    /// Returns the arguments of a command on a key, to append to.
    pub(crate) fn of(&mut self, kind: Kind, verb: Verb) -> &mut Arguments {
        self.turn(kind, verb, 0)
    }

    /// Returns the arguments of one of several repetitions of a command.
    pub(crate) fn turn(&mut self, kind: Kind, verb: Verb, turn: usize) -> &mut Arguments {
        self.0.entry((kind, verb, turn)).or_default()
    }

    /// Makes the server store each sorted set that gains many members as a skip list.
    ///
    /// The server stores a set of up to 128 short members as a flat list, which it scans twice for each new member.
    /// Adding one long member converts the set permanently, and the same call removes that member again. Returns the
    /// number of these extra writes.
    pub(crate) fn unpack_busy_sets(&mut self) -> usize {
        // Each member takes two arguments: its score and itself.
        let is_busy =
            |verb: Verb, arguments: &Arguments| verb == Verb::ZAdd && arguments.ends.len() >= 2 * BUSY_MEMBERS;
        let busy = self.filled().filter(|(_, verb, arguments)| is_busy(*verb, arguments)).map(|(kind, ..)| kind);
        let busy: Vec<_> = busy.collect();
        for &kind in &busy {
            let added = self.of(kind, Verb::ZAdd);
            added.push(b"0");
            added.push(&LONG_MEMBER);
            self.of(kind, Verb::ZRem).push(&LONG_MEMBER);
        }
        2 * busy.len()
    }

    /// Forgets the arguments and keeps their memory for the next part.
    pub(crate) fn clear(&mut self) {
        self.0.values_mut().for_each(Arguments::clear);
    }

    /// Returns the groups that have arguments. The others are only buffers that an earlier part has left.
    fn filled(&self) -> impl Iterator<Item = (Kind, Verb, &Arguments)> {
        let groups = self.0.iter().filter(|(_, arguments)| !arguments.ends.is_empty());
        groups.map(|((kind, verb, _), arguments)| (*kind, *verb, arguments))
    }

    /// The keys that are written, in order and each once.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = Kind> {
        let mut before = None;
        self.filled().map(|(kind, _, _)| kind).filter(move |kind| before.replace(*kind) != Some(*kind))
    }

    /// Returns the number of arguments and their approximate size in bytes.
    pub(crate) fn size(&self) -> (usize, usize) {
        self.filled().fold((0, 0), |(count, bytes), (_, _, arguments)| {
            // Each group adds three arguments of its own (see `write`), of about 12 bytes together.
            (count + 3 + arguments.ends.len(), bytes + 12 + arguments.bytes.len())
        })
    }

    /// Appends the groups to a call, each as its command, the position of its key, its argument count and its
    /// arguments. `place_of` returns a key's position among the call's keys.
    pub(crate) fn write(&self, call: &mut Cmd, place_of: impl Fn(Kind) -> usize) {
        for (kind, verb, arguments) in self.filled() {
            call.arg(verb.as_str()).arg(place_of(kind)).arg(arguments.ends.len());
            for argument in arguments.iter() {
                call.arg(argument);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_those_that_were_added_and_none_of_an_earlier_part() {
        let mut groups = Groups::default();
        groups.of(Kind::Lane, Verb::HSet).push(b"earlier");
        groups.clear();
        let index = groups.of(Kind::Index, Verb::ZRem);
        index.push(b"one");
        index.push(b"");
        index
            .push_with(|bytes| {
                bytes.extend_from_slice(b"three");
                Ok(())
            })
            .unwrap();
        groups.of(Kind::Execution, Verb::HSet).push(b"x");
        groups.of(Kind::Index, Verb::ZAdd).push(b"0");
        assert_eq!(groups.kinds().collect::<Vec<_>>(), [Kind::Execution, Kind::Index]);
        let mut call = Cmd::new();
        groups.write(&mut call, |kind| kind as usize);
        let mut expected = Cmd::new();
        expected.arg("HSET").arg(Kind::Execution as usize).arg(1).arg("x");
        expected.arg("ZADD").arg(Kind::Index as usize).arg(1).arg("0");
        expected.arg("ZREM").arg(Kind::Index as usize).arg(3).arg("one").arg("").arg("three");
        assert_eq!(call.get_packed_command(), expected.get_packed_command());
    }

    #[test]
    fn only_a_busy_set_gains_the_long_member_and_loses_it_again() {
        for (members, long) in [(BUSY_MEMBERS - 1, 0), (BUSY_MEMBERS, 1)] {
            let mut groups = Groups::default();
            let kind = Kind::Execution;
            for _ in 0..2 * members {
                groups.of(kind, Verb::ZAdd).push(b"1");
            }
            assert_eq!(groups.unpack_busy_sets(), 2 * long);
            assert_eq!(groups.of(kind, Verb::ZAdd).ends.len(), 2 * (members + long));
            assert_eq!(groups.of(kind, Verb::ZRem).bytes, LONG_MEMBER.repeat(long));
            let verbs: Vec<_> = groups.filled().map(|(_, verb, _)| verb).collect();
            assert_eq!(verbs, [Verb::ZAdd, Verb::ZRem][..=long]);
        }
    }
}
