//! A program as data, and its form as a driver's handler.
//!
//! Each line has a name of its own. Within the child `c1` all names begin with `c1.`.

use serde::Deserialize;
use serde_json::{Value, json};

/// The rounds of each loop.
pub const ROUNDS: usize = 2;

/// The topic that only `close` takes.
pub const BATCH: &str = "batch";

/// The effect whose answer is the version of the code.
pub const CODE: &str = "code";

/// The only step of the execution that replaces a program.
pub const SUCCESSOR: &str = "successor";

/// Follows a step's result in the effect of its undo.
pub const UNDONE: &str = " undone";

/// The time limit of a step that has one.
pub const LIMIT_MS: u64 = 100;

/// All kinds of lines, as `Line::kind` names them.
#[rustfmt::skip]
pub const KINDS: [&str; 22] = [
    "step", "step with undo", "retried step", "pause", "retried handler", "sleep", "message", "close", "child", "loop",
    "join", "task group", "branch", "caught error", "time limit", "race", "race to the end", "changed code",
    "ask", "tell", "spread child", "method with steps",
];

/// The kinds that the SDKs of 0.2.0 cannot run.
pub const NEW_KINDS: [&str; 9] = [
    "pause",
    "retried handler",
    "close",
    "time limit",
    "ask",
    "tell",
    "spread child",
    "method with steps",
    "undone ask",
];

/// A handler, and all that the outside does to it.
pub struct Program {
    pub lines: Vec<Line>,
    /// Each strikes during the call of a body with this number, from 1.
    pub faults: Vec<(usize, Fault)>,
    /// The topic of each message.
    pub messages: Vec<(Cue, String)>,
    /// The most replays after ends without success.
    pub replays: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    LostLease,
    LostAnswer,
    Cancel,
    Replacement,
    NewCode,
}

/// The occasion of a message.
#[derive(Debug, PartialEq, Eq)]
pub enum Cue {
    /// So many milliseconds after the submit.
    Time(u64),
    /// The call of a body with this number.
    Number(usize),
    /// A call of this body.
    Body(String),
}

/// One line of a program.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// A step with a body.
    Run(Body),
    /// An await that is no step. It may fail the handler.
    Pause(Body),
    /// A sleep of so many milliseconds.
    Sleep(String, u64),
    /// Takes a message of the topic with its own name.
    Receive(String),
    /// Closes a topic, and takes its messages.
    Close(String),
    /// Asks the program's actor to note its name, which begins with `q`. The undo notes that too.
    Ask(String),
    /// Tells the program's actor to note its name, which begins with `t`.
    Tell(String),
    /// Calls a child. The letter of its name places it: `c` beside its parent, `d` anywhere, and `a` in an actor.
    Child(String, Vec<Line>),
    /// Repeats lines, each round in a scope.
    Loop(Vec<Line>),
    /// Runs branches at once. An error cancels none.
    Join(Vec<Vec<Line>>),
    /// Runs branches at once. An error cancels the others, where the language can.
    Group(Vec<Vec<Line>>),
    /// Runs its heads, and then the one arm that their outcome chooses. Each arm begins with a body.
    Fork(Choice, Vec<Line>, Vec<Vec<Line>>),
    /// The lines of the old and of the new code.
    Changed([Vec<Line>; 2]),
}

/// The way in which a fork chooses its arm.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Choice {
    /// By a result that differs in each call.
    Parity,
    /// The second arm follows an error.
    Try,
    /// By the first head that ends. The handler gives up on the others.
    Race,
    /// The same, but it awaits the others after the arm.
    RaceToTheEnd,
}

/// A call to the outside world.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Body {
    pub name: String,
    pub takes_ms: u64,
    /// So many first calls fail for good, and have no effect.
    pub refuses: u64,
    /// So many first calls fail transiently, and have no effect.
    pub fails: u64,
    pub retries: u32,
    /// The first calls of its undo that fail for good, if it has an undo.
    pub undo: Option<u64>,
    /// The member that gives it a time limit.
    pub limit: Option<String>,
    /// True if its run may end while it is under way, as in a race.
    pub is_loose: bool,
}

impl Line {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Run(body) if body.fails > 0 => "retried step",
            Self::Run(body) if body.undo.is_some() => "step with undo",
            Self::Run(_) => "step",
            Self::Pause(body) if body.fails > 0 => "retried handler",
            Self::Pause(_) => "pause",
            Self::Sleep(..) => "sleep",
            Self::Receive(_) => "message",
            Self::Close(_) => "close",
            Self::Ask(_) => "ask",
            Self::Tell(_) => "tell",
            Self::Child(name, _) => match letter(name) {
                Some('a') => "method with steps",
                Some('d') => "spread child",
                _ => "child",
            },
            Self::Loop(_) => "loop",
            Self::Join(_) => "join",
            Self::Group(_) => "task group",
            Self::Fork(Choice::Parity, ..) => "branch",
            Self::Fork(Choice::Try, heads, _) => match &heads[0] {
                Self::Run(Body { limit: Some(_), .. }) => "time limit",
                _ => "caught error",
            },
            Self::Fork(Choice::Race, ..) => "race",
            Self::Fork(Choice::RaceToTheEnd, ..) => "race to the end",
            Self::Changed(_) => "changed code",
        }
    }

    fn json(&self, number: u64) -> Value {
        let each = |lists: &[Vec<Self>]| lists.iter().map(|lines| handler(lines, number)).collect::<Value>();
        match self {
            Self::Run(body) => {
                let mut line = body.json(number);
                line["run"] = json!(body.name);
                line["retry"] = retries(body.retries);
                if let Some(refuses) = body.undo {
                    line["undo"] =
                        json!([{"run": "undo", "effect": format!("{{result}}{UNDONE}"), "refuses": refuses}]);
                }
                if let Some(member) = &body.limit {
                    line[member] = LIMIT_MS.into();
                }
                line
            }
            Self::Pause(body) => json!({"busy": [body.json(number)]}),
            Self::Sleep(name, ms) => json!({"sleep": name, "ms": ms}),
            Self::Receive(name) => json!({"receive": name, "topic": name}),
            Self::Close(name) => json!({"close": name, "topic": BATCH}),
            Self::Ask(name) => {
                let lines = json!([{"push": name}, {"back": [{"push": format!("{name}{UNDONE}")}]}]);
                json!({"ask": name, "key": number.to_string(), "do": lines, "undo": true})
            }
            Self::Tell(name) => {
                json!({"tell": name, "key": number.to_string(), "method": "pure", "do": [{"push": name}]})
            }
            Self::Child(name, lines) if letter(name) == Some('a') => {
                json!({"ask": name, "key": format!("{number}:{name}"), "method": "stepped", "do": handler(lines, number)})
            }
            Self::Child(name, lines) => {
                json!({"call": name, "child": handler(lines, number), "spread": letter(name) == Some('d')})
            }
            Self::Loop(lines) => json!({"repeat": ROUNDS, "do": handler(lines, number)}),
            Self::Join(branches) => json!({"join": each(branches)}),
            Self::Group(branches) => json!({"parallel": each(branches)}),
            Self::Fork(choice, heads, arms) => {
                let (heads, then) = (handler(heads, number), each(arms));
                match choice {
                    Choice::Parity => json!({"parity": heads, "then": then}),
                    Choice::Try => json!({"try": heads, "then": then}),
                    Choice::Race => json!({"race": heads, "then": then}),
                    Choice::RaceToTheEnd => json!({"race": heads, "then": then, "awaits_losers": true}),
                }
            }
            Self::Changed([old, new]) => json!({"version": {"1": handler(old, number), "2": handler(new, number)}}),
        }
    }
}

impl Body {
    fn json(&self, number: u64) -> Value {
        let mut line = json!({"effect": format!("{number}:{}", self.name)});
        for (member, count) in [("refuses", self.refuses), ("fails", self.fails)] {
            if count > 0 {
                line[member] = count.into();
            }
        }
        line
    }
}

fn letter(name: &str) -> Option<char> {
    name.rsplit('.').next()?.chars().next()
}

/// Returns true for the name of an ask or a tell.
pub fn is_send(name: &str) -> bool {
    matches!(letter(name), Some('q' | 't'))
}

/// Returns a policy with a backoff that costs no time.
pub fn retries(count: u32) -> Value {
    json!({"max_retries": count, "backoff": {"type": "fixed", "delay_ms": 5}})
}

/// Returns lines as a driver reads them. Each effect begins with the number of its trial.
pub fn handler(lines: &[Line], number: u64) -> Vec<Value> {
    lines.iter().map(|line| line.json(number)).collect()
}

/// Finds the body of a name, at any depth.
pub fn body<'a>(lines: &'a [Line], name: &str) -> Option<&'a Body> {
    let among = |lists: &'a [Vec<Line>]| lists.iter().find_map(|lines| body(lines, name));
    lines.iter().find_map(|line| match line {
        Line::Run(body) | Line::Pause(body) => Some(body).filter(|body| body.name == name),
        Line::Sleep(..) | Line::Receive(_) | Line::Close(_) | Line::Ask(_) | Line::Tell(_) => None,
        Line::Child(_, lines) | Line::Loop(lines) => body(lines, name),
        Line::Join(lists) | Line::Group(lists) => among(lists),
        Line::Fork(_, heads, arms) => body(heads, name).or_else(|| among(arms)),
        Line::Changed(versions) => among(versions),
    })
}

impl Program {
    pub fn has(&self, fault: Fault) -> bool {
        self.faults.iter().any(|(_, own)| *own == fault)
    }

    pub fn payload(&self, number: u64) -> Vec<Value> {
        let load = self.has(Fault::NewCode).then(|| json!({"load": format!("{number}:{CODE}")}));
        load.into_iter().chain(handler(&self.lines, number)).collect()
    }
}
