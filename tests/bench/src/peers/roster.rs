//! Lists all sides and their settings.
//!
//! | System | Best settings | What it keeps after a job finishes |
//! |---|---|---|
//! | Leasehold | More slots and `prefetch`, and actor methods marked `pure`, which run in batches | Payload, result, attempts and events |
//! | graphile-worker, graphile_worker | Prefetch of 500, and batched completions that handlers do not wait for | Nothing |
//! | apalis | Batches of 500 without task locks. On SQLite, one connection and `ANALYZE` before a drain. On Valkey, no events | Payload, status and result |
//! | pg-boss | Batches of 250 | One row |
//! | Procrastinate | Four processes | Nothing (by default, the job and its events) |
//! | DBOS | The defaults, or more connections | Input, result and each step's result |
//! | BullMQ | 100 concurrent handlers | Recent events (by default, also the job) |
//! | Celery | Two `solo` workers with a prefetch of 500 | Nothing. It acknowledges a job before running it, so a crash loses that job |
//! | SAQ | Two processes | Nothing (by default, the job for ten minutes) |
//! | Restate | One partition, and `TCP_NODELAY` for the Rust SDK | Nothing (by default, the journal for a day) |
//! | Temporal's development server | Local activities, whose results are stored together at the end | The history |

use super::figure::Figure::{
    self, Ask, Bulk, Cold, Drain, HotKey, Keys, P99, Processor, Restarted, Retries, Steps, Submit, Timeout,
};
use super::figure::Language::{self, Node, Python, Rust};
use super::figure::STORES;
use super::install::{APALIS, GRAPHILE, RESTATE};
use super::program::FILL;
use crate::options::BackendName::{self, Postgres, Redis, Sqlite};

pub(super) const OURS: &str = "Leasehold";
pub(super) const TEMPORAL: &str = "Temporal's development server";

const PACED: &[Figure] = &[P99, Processor];
const ACTORS: &[Figure] = &[Ask, HotKey, Keys];
const SUBMITS: &[Figure] = &[Bulk, Retries, Submit];

/// A bulk submission has so many times the jobs of a drain. It would otherwise be over in less than half a second.
const BULK_FACTOR: usize = 4;

/// A system in one language.
pub(super) struct Side {
    pub system: &'static str,
    pub language: Language,
    pub launch: Launch,
    /// The packages whose versions are reported.
    pub packages: &'static [&'static str],
    stores: &'static [BackendName],
    settings: &'static [Setting],
}

/// The program that measures a side.
#[derive(Clone, Copy)]
pub(super) enum Launch {
    /// The bench itself.
    Bench,
    /// The program `jobs`, which embeds a node and is built like the peers in Rust.
    Embedded,
    /// A script with one of our SDKs, which calls a node in the bench.
    Sdk(&'static str),
    /// The script of a peer, or in Rust its executable.
    Peer(&'static str),
    /// A server and such a program in namespaces of their own, whose only network is the loopback interface.
    Offline { server: &'static str, program: &'static str },
}

/// The kind of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Default,
    Tuned,
    /// Neither the default nor the fastest, but closer to what the other side does.
    Further,
    /// A default whose rate shows its polling interval, and not what the system can do.
    Polling,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Default, Self::Tuned, Self::Further, Self::Polling];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Tuned => "tuned",
            Self::Further => "further",
            Self::Polling => "polling interval",
        }
    }
}

/// One run of a side's program, on new data. The values of the setting stand in that program.
pub(super) struct Setting {
    pub kind: Kind,
    pub text: &'static str,
    figures: &'static [Figure],
}

const fn default(text: &'static str, figures: &'static [Figure]) -> Setting {
    Setting { kind: Kind::Default, text, figures }
}

const fn tuned(text: &'static str, figures: &'static [Figure]) -> Setting {
    Setting { kind: Kind::Tuned, text, figures }
}

const fn further(text: &'static str, figures: &'static [Figure]) -> Setting {
    Setting { kind: Kind::Further, text, figures }
}

const fn polling(text: &'static str) -> Setting {
    Setting { kind: Kind::Polling, text, figures: &[Drain] }
}

const fn ours(language: Language, launch: Launch, settings: &'static [Setting]) -> Side {
    Side { system: OURS, language, launch, packages: &[], stores: &STORES, settings }
}

static SIDES: [Side; 23] = [
    ours(
        Rust,
        Launch::Embedded,
        &[
            default("default, in the node", &[Drain]),
            default("default, in the node", &[Restarted]),
            default("default, in the node", &[Bulk, Retries]),
            tuned("256 slots, prefetch 500, in the node", &[Drain]),
        ],
    ),
    // The peer on Valkey is a library, so our default has no server either.
    Side { stores: &[Redis], ..ours(Rust, Launch::Embedded, &[default("default, in the node", &[Submit])]) },
    Side { stores: &[Redis], ..ours(Rust, Launch::Bench, &[further("over HTTP", &[Submit])]) },
    Side {
        stores: &[Postgres, Sqlite],
        ..ours(
            Rust,
            Launch::Bench,
            &[
                default("default, over HTTP", &[Submit, Steps]),
                default("default, over HTTP", ACTORS),
                tuned("in the node", &[Submit, Steps]),
                tuned("a pure method, in the node", ACTORS),
            ],
        )
    },
    ours(
        Node,
        Launch::Sdk("leasehold.js"),
        &[
            default("default", &[Drain, Steps]),
            default("default", SUBMITS),
            default("default", PACED),
            default("default", &[Timeout]),
            default("default", &[Cold]),
            tuned("100 slots, prefetch 500", &[Drain]),
            tuned("100 slots, prefetch 500", &[Timeout]),
        ],
    ),
    ours(Node, Launch::Sdk("leasehold-actors.js"), &[default("default", ACTORS), tuned("a pure method", ACTORS)]),
    ours(
        Python,
        Launch::Sdk("with_leasehold.py"),
        &[
            default("default", &[Drain, Steps]),
            default("default", SUBMITS),
            default("default", PACED),
            tuned("256 slots, prefetch 500", &[Drain]),
        ],
    ),
    Side {
        system: "graphile_worker",
        language: Rust,
        launch: Launch::Peer(GRAPHILE),
        packages: &["graphile_worker"],
        stores: &[Postgres],
        settings: &[
            polling("one job a second for each core"),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Drain]),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Bulk]),
        ],
    },
    Side {
        system: "apalis",
        language: Rust,
        launch: Launch::Peer(APALIS),
        packages: &["apalis", "apalis-redis"],
        stores: &[Redis],
        settings: &[
            default("batches of 10", &[Drain, Submit]),
            tuned("batches of 500, no task locks, no events", &[Drain, Submit]),
            tuned("batches of 500, no task locks, no events", &[Bulk]),
            further("batches of 500, with task locks and events", &[Drain]),
        ],
    },
    Side {
        system: "apalis",
        language: Rust,
        launch: Launch::Peer(APALIS),
        packages: &["apalis", "apalis-sqlite"],
        stores: &[Sqlite],
        settings: &[
            default("batches of 10, 10 connections, synchronous=FULL", &[Drain, Submit]),
            tuned("batches of 500, no task locks, 1 connection, ANALYZE, synchronous=FULL", &[Drain, Submit]),
            tuned("batches of 500, no task locks, 1 connection, ANALYZE, synchronous=FULL", &[Bulk]),
            further("batches of 500, with task locks, 1 connection, ANALYZE, synchronous=FULL", &[Drain]),
        ],
    },
    Side {
        system: "graphile-worker",
        language: Node,
        launch: Launch::Peer("graphile.js"),
        packages: &["graphile-worker"],
        stores: &[Postgres],
        settings: &[
            default("16 handlers", &[Drain, Submit]),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Drain]),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Timeout]),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Cold]),
            tuned("16 handlers, 500 fetched ahead, batched completion", &[Bulk, Retries]),
            tuned("16 handlers, 500 fetched ahead, batched completion", PACED),
        ],
    },
    Side {
        system: "pg-boss",
        language: Node,
        launch: Launch::Peer("pg-boss.js"),
        packages: &["pg-boss"],
        stores: &[Postgres],
        settings: &[
            polling("one job every 2 s"),
            tuned("4 workers, batches of 250, no pause", &[Drain]),
            tuned("4 workers, batches of 250, no pause", &[Timeout]),
            tuned("4 workers, batches of 250, no pause", &[Cold]),
            tuned("4 workers, batches of 250, no pause", SUBMITS),
        ],
    },
    Side {
        system: "DBOS",
        language: Node,
        launch: Launch::Peer("dbos.js"),
        packages: &["@dbos-inc/dbos-sdk"],
        stores: &[Postgres],
        settings: &[default("10 connections", &[Steps]), tuned("20 connections", &[Steps])],
    },
    Side {
        system: "DBOS",
        language: Python,
        launch: Launch::Peer("with_dbos.py"),
        packages: &["dbos"],
        stores: &[Postgres],
        settings: &[
            default("default", &[Steps]),
            tuned("a queue without a limit, polled every 10 ms", &[Drain, Submit]),
        ],
    },
    Side {
        system: "Procrastinate",
        language: Python,
        launch: Launch::Peer("with_procrastinate.py"),
        packages: &["procrastinate"],
        stores: &[Postgres],
        settings: &[
            default("one handler", &[Drain]),
            tuned("4 processes of 16 handlers, 8 connections, finished jobs deleted", &[Drain]),
            tuned("4 processes of 16 handlers, 8 connections, finished jobs deleted", SUBMITS),
            tuned("16 handlers, 8 connections, finished jobs deleted", PACED),
        ],
    },
    Side {
        system: "BullMQ",
        language: Node,
        launch: Launch::Peer("bullmq.js"),
        packages: &["bullmq"],
        stores: &[Redis],
        settings: &[
            default("one handler", &[Drain]),
            tuned("100 handlers, finished jobs deleted", &[Drain]),
            tuned("100 handlers, finished jobs deleted", &[Timeout]),
            tuned("100 handlers, finished jobs deleted", &[Cold]),
            tuned("100 handlers, finished jobs deleted", SUBMITS),
            tuned("100 handlers, finished jobs deleted", PACED),
        ],
    },
    Side {
        system: "Celery",
        language: Python,
        launch: Launch::Peer("with_celery.py"),
        packages: &["celery"],
        stores: &[Redis],
        settings: &[
            default("prefork, one process for each core", &[Drain]),
            tuned("2 solo workers, prefetch 500, protocol 1, no gossip", &[Drain]),
            tuned("2 solo workers, prefetch 500, protocol 1, no gossip", SUBMITS),
            tuned("prefork with 8 processes, protocol 1, no gossip", PACED),
        ],
    },
    Side {
        system: "SAQ",
        language: Python,
        launch: Launch::Peer("with_saq.py"),
        packages: &["saq"],
        stores: &[Redis],
        settings: &[
            default("10 handlers", &[Drain]),
            tuned("2 processes of 32 handlers, finished jobs deleted", &[Drain]),
            tuned("2 processes of 32 handlers, finished jobs deleted", SUBMITS),
            tuned("32 handlers, finished jobs deleted", PACED),
        ],
    },
    Side {
        system: "Restate",
        language: Node,
        launch: Launch::Offline { server: "restate", program: "restate.js" },
        packages: &["@restatedev/restate-server", "@restatedev/restate-sdk"],
        stores: &[Sqlite],
        settings: &[
            default("24 partitions", &[Submit, Steps, Ask, HotKey, Keys]),
            tuned("1 partition, 256 invocations, no journal kept", &[Drain, Submit, Steps, Ask, HotKey, Keys]),
        ],
    },
    Side {
        system: "Restate",
        language: Python,
        launch: Launch::Offline { server: "restate", program: "with_restate.py" },
        packages: &["restate-sdk"],
        stores: &[Sqlite],
        settings: &[
            default("24 partitions", &[Steps]),
            tuned("1 partition, 256 invocations, no journal kept", &[Steps]),
        ],
    },
    Side {
        system: "Restate",
        language: Rust,
        launch: Launch::Offline { server: "restate", program: RESTATE },
        packages: &["@restatedev/restate-server", "restate_sdk"],
        stores: &[Sqlite],
        settings: &[
            default("24 partitions", &[Submit, Steps, Ask, HotKey, Keys]),
            tuned(
                "1 partition, 256 invocations, no journal kept, TCP_NODELAY",
                &[Drain, Submit, Steps, Ask, HotKey, Keys],
            ),
        ],
    },
    Side {
        system: TEMPORAL,
        language: Node,
        launch: Launch::Offline { server: "temporal", program: "temporal.js" },
        packages: &["temporalio-cli", "@temporalio/worker"],
        stores: &[Sqlite],
        settings: &[default("activities", &[Steps]), tuned("local activities, eager start, WAL", &[Steps])],
    },
    Side {
        system: TEMPORAL,
        language: Python,
        launch: Launch::Offline { server: "temporal", program: "with_temporal.py" },
        packages: &["temporalio"],
        stores: &[Sqlite],
        settings: &[default("activities", &[Steps]), tuned("local activities, eager start, WAL, no sandbox", &[Steps])],
    },
];

/// A side with one setting, and the figures that it is measured for.
pub(super) struct Run {
    pub side: &'static Side,
    pub setting: &'static Setting,
    pub figures: Vec<Figure>,
}

impl Run {
    /// Returns its number of jobs, given that of a drain.
    pub fn count(&self, drained: usize) -> usize {
        if self.setting.figures.contains(&Bulk) { drained * BULK_FACTOR } else { drained }
    }

    /// Returns the arguments of the process that must first submit a backlog, if the run needs one.
    pub fn fill_arguments(&self, count: usize) -> Option<Vec<String>> {
        self.figures.contains(&Cold).then(|| self.arguments_for(count, FILL))
    }

    /// Returns the arguments of its program, up to the address. `measure.js` describes them.
    pub fn arguments(&self, count: usize) -> Vec<String> {
        let figures: Vec<_> = self.figures.iter().map(|figure| figure.source()).collect();
        self.arguments_for(count, &figures.join(","))
    }

    fn arguments_for(&self, count: usize, figures: &str) -> Vec<String> {
        let setting = match self.setting.kind {
            Kind::Tuned => "fastest",
            Kind::Further => "locking",
            _ if self.side.system == OURS => "plain",
            _ => "default",
        };
        vec![setting.to_owned(), count.to_string(), figures.to_owned()]
    }
}

/// Returns the sides on a store, in all languages or only in `from`.
pub(super) fn sides(store: BackendName, from: Option<Language>) -> impl Iterator<Item = &'static Side> {
    SIDES.iter().filter(move |side| side.stores.contains(&store) && from.is_none_or(|from| side.language == from))
}

/// Returns the runs of one round on a store. Ours have only the figures in which they meet a peer.
pub(super) fn runs(store: BackendName, from: Option<Language>) -> Vec<Run> {
    let sides = || sides(store, from);
    let has_rival = |language: Language, figure: Figure| {
        let rivals = sides().filter(|side| side.system != OURS && language.meets(side.language));
        rivals.flat_map(|side| side.settings).any(|setting| setting.figures.contains(&figure.of_peers()))
    };
    let run = |side: &'static Side, setting: &'static Setting| {
        let figures = setting.figures.iter().copied().filter(|&figure| has_rival(side.language, figure)).collect();
        Run { side, setting, figures }
    };
    // On SQLite only the default drains, which keeps the whole bench short.
    let is_spared = |run: &Run| {
        store == Sqlite && run.side.system == OURS && run.setting.kind == Kind::Tuned && run.figures == [Drain]
    };
    sides()
        .flat_map(|side| side.settings.iter().map(move |setting| run(side, setting)))
        .filter(|run| !is_spared(run))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::install;
    use super::*;

    #[test]
    fn every_package_is_pinned() {
        for package in SIDES.iter().flat_map(|side| side.packages) {
            let version = install::version(package).unwrap();
            assert!(version.split('.').all(|part| part.parse::<u32>().is_ok()), "{package} {version}");
        }
    }

    #[test]
    fn all_sides_drain_and_submit_the_same_number_of_jobs() {
        for run in STORES.into_iter().flat_map(|store| runs(store, None)) {
            for figure in &run.figures {
                match figure {
                    Drain | Restarted | Timeout | Cold => assert_eq!(run.count(1), 1, "{}", run.setting.text),
                    Bulk | Retries => assert_eq!(run.count(1), BULK_FACTOR, "{}", run.setting.text),
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn we_run_only_the_figures_in_which_we_meet_a_peer() {
        let ours = |store, language| -> Vec<_> {
            let runs =
                runs(store, None).into_iter().filter(|run| run.side.system == OURS && run.side.language == language);
            runs.filter(|run| run.setting.kind == Kind::Default).flat_map(|run| run.figures).collect()
        };
        assert_eq!(ours(Sqlite, Python), [Steps]);
        assert_eq!(ours(Sqlite, Rust), [Drain, Restarted, Bulk, Submit, Steps, Ask, HotKey, Keys]);
        assert_eq!(ours(Redis, Rust), [Drain, Restarted, Bulk, Retries, Submit]);
        assert_eq!(ours(Redis, Node), [Drain, Bulk, Retries, Submit, P99, Processor, Timeout, Cold]);
    }

    #[test]
    fn a_run_in_one_language_has_only_the_figures_of_its_peers() {
        let runs = runs(Redis, Some(Rust));
        assert!(runs.iter().all(|run| run.side.language == Rust && !run.figures.contains(&Retries)));
        assert!(runs.iter().any(|run| run.side.system == OURS && run.figures == [Bulk]));
    }
}
