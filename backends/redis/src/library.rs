//! Bundles the files of `lua/` into one function library, and builds calls to its functions.
//!
//! The names of the library and its functions contain a version, and any change in `lua/` needs the next version. Nodes
//! of different releases can therefore share a server. A node loads the library if it is missing, and never uses
//! `REPLACE`.
//!
//! A node can restart while Redis is out of memory, as long as the library of the node's version is already loaded.
//!
//! Reads of several keys are also functions, because Redis 7.0 rejects transactions when its memory is full.
//!
//! A partition pauses while its hash slot migrates, which is slow for a large partition. Leasehold cannot follow `ASK`
//! redirects, because a commit names keys that may not exist yet, and the importing server rejects such commands.

use crate::keys::Keys;
use std::sync::LazyLock;

/// The library's version.
pub(crate) const VERSION: u32 = 10;

/// A function of the library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    /// Applies a change set; refused when memory is full.
    Commit,
    /// Applies a change set that adds no work, even when memory is full.
    CommitFinishing,
    /// Takes a partition.
    Take,
    /// Adds a node.
    Register,
    /// Renews a node's lease.
    Heartbeat,
    /// Marks a node as dead.
    Bury,
    /// Reads all nodes.
    Nodes,
    /// Lists the nodes that are not marked as dead, with their published descriptions.
    Roster,
    /// Renews a lease and reads the roster.
    HeartbeatMember,
    /// Stores a node's info.
    PublishCard,
    /// Replaces a setting.
    SwapSetting,
    /// Replaces the mark that shows that `leasehold migrate --to` is copying this store, or into it.
    SwapMark,
    /// Reads records and blobs.
    Load,
    /// Reads a range of a sorted set, with the records of its members.
    Scan,
    /// Reads a page of events.
    Events,
    /// Rewrites an entry of the event log without its personal data.
    Blank,
    /// Lists groups of ready executions.
    Groups,
    /// Finds the index entries of one execution.
    Find,
    /// Writes the metadata of a new store.
    Setup,
    /// Locks out the releases of formats 1 and 2, before their records are converted.
    ShutOut,
    /// Switches to the newest format.
    Switch,
    /// Applies one batch of an upgrade's writes.
    Upgrade,
    /// Finds the most recently created executions that have not ended.
    Unended,
    /// Checks or applies repairs of index entries.
    Audit,
}

impl Function {
    /// The name without the library's.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Commit => "commit",
            Self::CommitFinishing => "commit_finishing",
            Self::Take => "take",
            Self::Register => "register",
            Self::Heartbeat => "heartbeat",
            Self::Bury => "bury",
            Self::Nodes => "nodes",
            Self::Roster => "roster",
            Self::HeartbeatMember => "heartbeat_member",
            Self::PublishCard => "publish_card",
            Self::SwapSetting => "swap_setting",
            Self::SwapMark => "swap_mark",
            Self::Load => "load",
            Self::Scan => "scan",
            Self::Events => "events",
            Self::Blank => "blank",
            Self::Groups => "groups",
            Self::Find => "find",
            Self::Setup => "setup",
            Self::ShutOut => "shut_out",
            Self::Switch => "switch",
            Self::Upgrade => "upgrade",
            Self::Unended => "unended",
            Self::Audit => "audit",
        }
    }

    /// Returns a call with these keys. The caller appends the arguments.
    pub(crate) fn call(self, keys: &[&[u8]]) -> redis::Cmd {
        let mut command = redis::Cmd::new();
        self.begin(&mut command, keys.len());
        for key in keys {
            command.arg(*key);
        }
        command
    }

    /// Returns the call of a function about nodes, without arguments. It passes the keys of all formats, and the
    /// function picks the one for the store's format.
    pub(crate) fn about_nodes(self, keys: &Keys) -> redis::Cmd {
        // These keys list the nodes of formats 3 to 7. Each format's key is at the position of its number.
        let [.., third, fourth, fifth, sixth, seventh] = keys.older_nodes();
        let (meta, cards, nodes, settings) = (keys.meta(), keys.cards(), keys.nodes(), keys.settings());
        self.call(&[&meta, &cards, &third, &fourth, &fifth, &sixth, &seventh, &nodes, &settings])
    }

    /// Begins a call; the keys and the arguments follow.
    pub(crate) fn begin(self, command: &mut redis::Cmd, keys: usize) {
        command.arg("FCALL").arg([name(), "_", self.name()].concat()).arg(keys);
    }
}

/// The common name prefix of all library versions.
pub(crate) const STEM: &str = "leasehold_v";

/// The library's name on the server.
pub(crate) fn name() -> &'static str {
    static NAME: LazyLock<String> = LazyLock::new(|| format!("{STEM}{VERSION}"));
    &NAME
}

/// The files, in the order in which they build on each other.
const FILES: [&str; 25] = [
    include_str!("../lua/library.lua"),
    include_str!("../lua/commit.lua"),
    include_str!("../lua/commit_finishing.lua"),
    include_str!("../lua/take.lua"),
    include_str!("../lua/register.lua"),
    include_str!("../lua/heartbeat.lua"),
    include_str!("../lua/bury.lua"),
    include_str!("../lua/nodes.lua"),
    include_str!("../lua/roster.lua"),
    include_str!("../lua/heartbeat_member.lua"),
    include_str!("../lua/publish_card.lua"),
    include_str!("../lua/swap_setting.lua"),
    include_str!("../lua/swap_mark.lua"),
    include_str!("../lua/load.lua"),
    include_str!("../lua/scan.lua"),
    include_str!("../lua/events.lua"),
    include_str!("../lua/blank.lua"),
    include_str!("../lua/groups.lua"),
    include_str!("../lua/find.lua"),
    include_str!("../lua/setup.lua"),
    include_str!("../lua/shut_out.lua"),
    include_str!("../lua/switch.lua"),
    include_str!("../lua/upgrade.lua"),
    include_str!("../lua/unended.lua"),
    include_str!("../lua/audit.lua"),
];

/// The library as it is loaded.
pub(crate) fn code() -> &'static str {
    static CODE: LazyLock<String> = LazyLock::new(|| {
        let name = name();
        format!("#!lua name={name}\nlocal LIBRARY = '{name}'\n\n{}", FILES.join("\n"))
    });
    &CODE
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::partition::fnv1a64;

    /// A released version of the library must never change. So after a change in `lua/`, raise `VERSION` and update
    /// both values here.
    #[test]
    fn a_library_that_changes_takes_the_next_number() {
        let sum = fnv1a64(FILES.join("\n").as_bytes());
        assert_eq!((VERSION, format!("{sum:016x}").as_str()), (10, "d22fcf738d5e518a"));
    }

    #[test]
    fn every_function_is_registered_once() {
        let all = [
            Function::Commit,
            Function::CommitFinishing,
            Function::Take,
            Function::Register,
            Function::Heartbeat,
            Function::Bury,
            Function::Nodes,
            Function::Roster,
            Function::HeartbeatMember,
            Function::PublishCard,
            Function::SwapSetting,
            Function::SwapMark,
            Function::Load,
            Function::Scan,
            Function::Events,
            Function::Blank,
            Function::Groups,
            Function::Find,
            Function::Setup,
            Function::ShutOut,
            Function::Switch,
            Function::Upgrade,
            Function::Unended,
            Function::Audit,
        ];
        for function in all {
            let registration = format!("LIBRARY .. '_{}'", function.name());
            assert_eq!(code().matches(&registration).count(), 1, "{registration}");
        }
        assert_eq!(code().matches("redis.register_function").count(), all.len());
    }
}
