//! Defines the MCP tools. Each tool is a `leasehold` subcommand: its JSON schema comes from clap's definition of that
//! subcommand, and a call is converted into a command line for clap to parse.

use crate::error::{CliError, invalid};
use crate::profile::choice::is_read;
use crate::{Cli, ClientCommand, output};
use clap::{Arg, ArgAction, Command, CommandFactory, FromArgMatches};
use rmcp::model::{JsonObject, ToolAnnotations};
use serde_json::{Value, json};

/// The name, the subcommand and the arguments of each tool.
/// No other option can be reached, so a model cannot name a file, a server or a token.
const TOOLS: &[(&str, &str, &str)] = &[
    ("findings", "findings", "namespace"),
    ("stats", "stats", "lane limit cursor"),
    ("search", "search", "state kind lane namespace tag error since until flow held waits_for limit cursor"),
    ("find", "find", "idempotency_key namespace"),
    ("inspect", "inspect", "id"),
    ("explain", "explain", "id"),
    ("steps", "steps", "id limit after"),
    ("errors", "errors", "window kind category lane namespace limit cursor"),
    ("tasks", "tasks", "kind lane namespace limit cursor"),
    ("approvals", "approvals", "approver lane namespace limit cursor"),
    ("actors", "actor list", "name prefix stuck details idle min_bytes schema_below namespace limit cursor"),
    ("actor_state", "actor state", "address namespace"),
    ("submit", "submit", "kind payload as_declared idempotency_key lane namespace priority tag in"),
    // Only a person can judge whether `--force` is safe.
    ("replay", "replay", "id reason from if_replays"),
    ("cancel", "cancel", "id reason if_replays"),
];

/// The default `limit` of a tool. The commands' own defaults would make a response too large.
const LIMIT: u32 = 20;

pub(super) struct Tool {
    pub name: &'static str,
    /// True if it changes nothing.
    pub reads: bool,
    /// The subcommand's full name, such as `actor list`.
    words: &'static str,
    about: String,
    arguments: Vec<(&'static str, Arg)>,
    /// A program with only this subcommand.
    parser: Command,
}

impl Tool {
    pub fn all() -> Vec<Self> {
        let program = Cli::command();
        TOOLS.iter().map(|(name, words, arguments)| Self::new(&program, name, words, arguments)).collect()
    }

    fn new(program: &Command, name: &'static str, words: &'static str, arguments: &'static str) -> Self {
        let mut path = vec![program];
        for word in words.split(' ') {
            path.push(path[path.len() - 1].find_subcommand(word).expect("a tool names a subcommand"));
        }
        let leaf = path[path.len() - 1];
        let find = |name| leaf.get_arguments().find(|arg| name_of(arg) == name).expect("a tool names its options");
        Self {
            name,
            reads: is_read(words),
            words,
            about: match name {
                // This tool's output differs from the command's; see `inspect.rs`.
                "inspect" => "Show an execution, its attempts and its result".to_owned(),
                _ => leaf.get_about().map_or_default(ToString::to_string),
            },
            arguments: arguments.split(' ').map(|name| (name, find(name).clone())).collect(),
            parser: Command::new("leasehold").no_binary_name(true).subcommand(path[1].clone()),
        }
    }

    pub fn describe(&self) -> rmcp::model::Tool {
        let properties = self.arguments.iter().map(|(name, arg)| ((*name).to_owned(), schema(name, arg)));
        let required = self.arguments.iter().filter(|(_, arg)| is_required(arg)).map(|(name, _)| *name);
        let input = rmcp::model::object(json!({
            "type": "object",
            "properties": properties.collect::<JsonObject>(),
            "required": required.collect::<Vec<_>>(),
            "additionalProperties": false,
        }));
        let hints = ToolAnnotations::new().read_only(self.reads).destructive(!self.reads);
        rmcp::model::Tool::new(self.name, self.about.clone(), input).with_annotations(hints)
    }

    /// Returns the subcommand of a call.
    pub fn command(&self, given: JsonObject) -> Result<ClientCommand, CliError> {
        let refuse = |error: clap::Error| {
            // Keep only the first paragraph of clap's message, and drop the usage text after it.
            invalid(
                "arguments",
                error.to_string().trim_start_matches("error: ").split("\n\n").next().unwrap_or_default(),
            )
        };
        let matches = self.parser.clone().try_get_matches_from(self.line(given)?).map_err(refuse)?;
        ClientCommand::from_arg_matches(&matches).map_err(refuse)
    }

    /// Spells a call as a command line. Each value follows `=` or `--`, so none can become an option.
    fn line(&self, mut given: JsonObject) -> Result<Vec<String>, CliError> {
        let mut options: Vec<_> = self.words.split(' ').map(str::to_owned).collect();
        let mut positionals = vec!["--".to_owned()];
        for (name, arg) in &self.arguments {
            let values = match given.remove(*name).unwrap_or_default() {
                Value::Null if *name == "limit" => vec![LIMIT.into()],
                Value::Null if is_required(arg) => return Err(invalid(name, "this argument is required")),
                Value::Null => Vec::new(),
                Value::Array(items) if matches!(arg.get_action(), ArgAction::Append) => items,
                Value::Array(_) | Value::Object(_) if *name != "payload" => {
                    return Err(invalid(name, "expected one value, not a list or an object"));
                }
                value => vec![value],
            };

            for value in values {
                match (arg.get_long(), value) {
                    (Some(long), Value::Bool(is_set)) if is_flag(arg) => {
                        options.extend(is_set.then(|| format!("--{long}")));
                    }
                    (Some(long), value) => options.push(format!("--{long}={}", output::plain(&value))),
                    (None, value) => positionals.push(output::plain(&value)),
                }
            }
        }

        if let Some(other) = given.keys().next() {
            let known: Vec<_> = self.arguments.iter().map(|(name, _)| *name).collect();
            return Err(invalid(self.name, leasehold_input::unknown("argument", other, &known)));
        }
        Ok([options, positionals].concat())
    }
}

/// Returns an argument's name in a tool. It drops `execution_`, so that all tools use `id` and `kind`.
fn name_of(arg: &Arg) -> String {
    arg.get_long().unwrap_or(arg.get_id().as_str()).replace('-', "_").replace("execution_", "")
}

fn value_name(arg: &Arg) -> &str {
    arg.get_value_names().and_then(<[_]>::first).map_or("", clap::builder::Str::as_str)
}

/// A command may take its ids from `--stdin` instead, but a tool cannot.
fn is_required(arg: &Arg) -> bool {
    arg.is_required_set() || name_of(arg) == "id"
}

fn is_flag(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::SetTrue) || value_name(arg) == "BOOL"
}

fn schema(name: &str, arg: &Arg) -> Value {
    let help = arg.get_help().map_or_default(ToString::to_string);
    let (kind, help) = match (name, value_name(arg)) {
        ("limit", _) => ("integer", format!("The maximum number of items to return; {LIMIT} by default")),
        ("after" | "priority" | "if_replays", _) => ("integer", help),
        ("payload", _) => (
            "string",
            "The payload for the handler, as text. Most tasks expect JSON; the `tasks` tool shows the schema"
                .to_owned(),
        ),
        ("idempotency_key", _) if arg.is_positional() => (
            "string",
            format!("{help}. Use KIND:KEY for a singleton, and file:KIND:KEY for a row submitted from a file"),
        ),
        ("window", _) => ("string", format!("{help}. Use a duration such as 30m or 12h")),
        (_, "TIME|AGE") => ("string", format!("{help}. Use an age such as 2h, or an RFC 3339 timestamp")),
        _ if is_flag(arg) => ("boolean", help),
        _ if matches!(arg.get_action(), ArgAction::Append) => {
            return json!({"type": "array", "items": {"type": "string"}, "description": help});
        }
        _ => ("string", help),
    };
    json!({"type": kind, "description": help})
}
