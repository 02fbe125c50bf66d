//! Turns the fields of a JSON schema into arguments of a command, and what was typed back into JSON.
//!
//! The generated commands (`derived.rs`) get their options this way. [`arguments`] builds the options, [`Given`]
//! collects what the user typed, and [`typed`] converts that to an operation's arguments.

use crate::error::CliError;
use crate::server::Server;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgAction, ArgMatches};
use leasehold_core::error::EngineError;
use leasehold_core::time::TimestampMs;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::error::Error;
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// The fields that hold a limit of a quota. The same limits across all quota keys have the prefix `total_`.
const QUOTA_LIMITS: [&str; 2] = ["max_concurrent", "max_requests_per_window"];

/// The way in which a value is typed on the command line.
#[derive(Clone, Debug)]
enum Form {
    Text,
    Flag,
    Number,
    /// A quota's limit. The API writes "no limit" as 0, which people would type to allow nothing.
    Limit,
    Json,
    /// One of these words.
    Word(Vec<String>),
    /// A duration with a unit, such as `5m`, which is sent in milliseconds.
    Duration,
    Milliseconds,
    /// A point in time. The number says how a bare duration such as `2h` is read: -1 as "2h ago", and 1 as "in 2h".
    Time(i64),
    /// An item of a list. The option may be repeated.
    List(Box<Form>),
    /// An entry of a map, typed as `KEY=VALUE`. The option may be repeated.
    Entry(Box<Form>),
}

/// One value as it was typed.
#[derive(Clone, Debug)]
enum Typed {
    Value(Value),
    /// Milliseconds from now, by the server's clock.
    FromNow(i64),
}

impl Form {
    /// Chooses the form of a field from its name and schema. `types` has the schemas that a `$ref` can name.
    fn of(name: &str, schema: &Value, types: &Map<String, Value>) -> Self {
        let schema = essence(schema);
        let inner = |schema| Box::new(Self::of("", schema, types));
        let is = |kind| has(&schema["type"], kind);
        match schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            Some("Rfc3339" | "Instant") => {
                Self::Time(if name == "until" || name.contains("since") || name.contains("before") { -1 } else { 1 })
            }
            Some(other) => types.get(other).map_or(Self::Text, |schema| Self::of(name, schema, types)),
            None if is("string") => serde_json::from_value(schema["enum"].clone()).map_or(Self::Text, Self::Word),
            None if is("boolean") => Self::Flag,
            None if is("integer") && name.ends_with("_ms") && !name.ends_with("_at_ms") => Self::Milliseconds,
            None if is("integer") && QUOTA_LIMITS.contains(&name.trim_start_matches("total_")) => Self::Limit,
            None if is("integer") || is("number") => Self::Number,
            None if is("array") => Self::List(inner(&schema["items"])),
            None if schema["additionalProperties"].is_object() => Self::Entry(inner(&schema["additionalProperties"])),
            None => Self::Json,
        }
    }

    /// Converts typed text to JSON.
    fn value(&self, text: &str) -> Result<Value, Box<dyn Error + Send + Sync>> {
        Ok(match self {
            Self::Text | Self::Word(_) => text.into(),
            Self::Flag => text.parse::<bool>()?.into(),
            Self::Number | Self::Milliseconds => {
                Value::Number(text.trim().replace('_', "").parse().map_err(|_| "expected a number")?)
            }
            Self::Limit if text == "unlimited" => 0.into(),
            Self::Limit => Some(Self::Number.value(text)?).filter(|limit| limit.as_u64() != Some(0)).ok_or(
                "must be at least 1; write `unlimited` for no limit, or run `leasehold quota stop` to block all work",
            )?,
            Self::Json => serde_json::from_str(text).map_err(|error| format!("not JSON: {error}"))?,
            Self::Duration => u64::try_from(leasehold_input::duration(text)?.as_millis())?.into(),
            Self::Time(_) => leasehold_input::rfc3339(leasehold_input::instant(text)?).into(),
            Self::List(item) => Value::Array(vec![item.value(text)?]),
            Self::Entry(_) if text.starts_with('{') => Self::Json.value(text)?,
            Self::Entry(item) => {
                let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
                Value::Object(Map::from_iter([(key.to_owned(), item.value(value)?)]))
            }
        })
    }

    /// Like [`Self::value`], but also accepts a time relative to now.
    fn read(&self, text: &str) -> Result<Typed, Box<dyn Error + Send + Sync>> {
        let Self::Time(bare) = *self else { return self.value(text).map(Typed::Value) };
        let (sign, span) = match (text.strip_prefix("in "), text.strip_suffix("ago")) {
            _ if text == "now" => (1, "0s"),
            (Some(span), _) => (1, span),
            (_, Some(span)) => (-1, span),
            _ => (bare, text),
        };
        // Require a unit at the end. Otherwise `09:00:00` would parse as a duration, although people mean a time of
        // day.
        match leasehold_input::duration(span).ok().filter(|_| span.trim().ends_with(char::is_alphabetic)) {
            Some(span) => Ok(Typed::FromNow(sign * i64::try_from(span.as_millis())?)),
            None => Ok(Typed::Value(self.value(text).map_err(|error| format!("{error}, or `2h ago`"))?)),
        }
    }

    /// Gives an argument the parser and the placeholder of this form.
    fn shape(self, argument: Arg) -> Arg {
        let argument = match &self {
            Self::Word(words) => {
                let words = PossibleValuesParser::new(words.clone());
                return argument.value_parser(words.map(|word| Typed::Value(word.into())));
            }
            Self::Text => argument,
            Self::Flag => {
                argument.value_name("BOOL").num_args(0..=1).require_equals(true).default_missing_value("true")
            }
            Self::Number | Self::Milliseconds => argument.value_name("N").allow_negative_numbers(true),
            Self::Limit => {
                // Cut off the last sentence of the help. It explains the API's 0, which the CLI does not accept.
                let help = argument.get_help().map_or_default(ToString::to_string);
                argument.value_name("N|unlimited").help(help.split(". 0 ").next().unwrap_or_default().to_owned())
            }
            Self::Json => argument.value_name("JSON"),
            Self::Duration => argument.value_name("DURATION"),
            Self::Time(..0) => argument.value_name("TIME|AGE"),
            Self::Time(_) => argument.value_name("TIME|DELAY"),
            Self::List(_) => argument.action(ArgAction::Append),
            Self::Entry(_) => argument.value_name("KEY=VALUE").action(ArgAction::Append),
        };
        let is_positional = argument.get_long().is_none();
        argument.value_parser(move |text: &str| self.read(if is_positional { text.trim() } else { text }))
    }
}

/// A time in an option of a hand-written command. It accepts the same text as the generated options.
#[derive(Clone, Copy, Debug)]
pub(crate) enum When {
    At(TimestampMs),
    FromNow(i64),
}

impl When {
    /// Reads a time, and a bare duration as an age.
    pub fn past(text: &str) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Self::read(text, -1)
    }

    /// Reads a time, and a bare duration as a delay.
    pub fn future(text: &str) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Self::read(text, 1)
    }

    fn read(text: &str, sign: i64) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Ok(match Form::Time(sign).read(text)? {
            Typed::FromNow(ms) => Self::FromNow(ms),
            Typed::Value(_) => Self::At(leasehold_input::instant(text)?),
        })
    }

    pub const fn at(self, now: TimestampMs) -> TimestampMs {
        match self {
            Self::At(at) => at,
            Self::FromNow(ms) => TimestampMs(now.0.saturating_add(ms)),
        }
    }
}

/// Strips the alternative `null` from the schema of an optional field.
fn essence(schema: &Value) -> &Value {
    let choices = ["oneOf", "anyOf", "allOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    let choices: Vec<_> = choices.filter(|choice| choice["type"] != "null").collect();
    if let [only] = choices[..] { only } else { schema }
}

/// Returns true if the value is the word, or a list with it.
fn has(value: &Value, word: &str) -> bool {
    value == word || value.as_array().is_some_and(|words| words.iter().any(|listed| listed == word))
}

/// The prefix of the clap id of a duration's option. A field such as `age_ms` has two options, `--age 5m` and the
/// hidden `--age-ms 300000`, which need different ids.
const SPOKEN: &str = "spoken ";

/// Returns an argument for each field of `T`. Those that are `positional` come in that order.
pub(crate) fn arguments<T: ToSchema>(positional: &[&str]) -> Vec<Arg> {
    let mut types = Vec::new();
    T::schemas(&mut types);
    of_schema(&T::schema(), types, positional)
}

/// Returns the option for the handle of a lease. The server reads it in place of the fields that name the lease.
pub(crate) fn handle() -> Arg {
    let help = "The handle returned when the task was claimed. Replaces the execution id and lease options";
    Form::Text.shape(Arg::new("handle").long("handle").value_name("HANDLE").help(help))
}

/// Builds the arguments for the properties of a schema.
fn of_schema(schema: &RefOr<Schema>, types: Vec<(String, RefOr<Schema>)>, positional: &[&str]) -> Vec<Arg> {
    let (schema, mut arguments) = (json!(schema), Vec::new());
    let types = types.into_iter().map(|(name, schema)| (name, json!(schema))).collect();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let help = field["description"].as_str().or(essence(field)["description"].as_str()).unwrap_or_default();
        let (form, long, required) =
            (Form::of(name, field, &types), name.replace('_', "-"), has(&schema["required"], name));
        let argument =
            Arg::new(name).value_name(name.to_uppercase()).help(help.trim_end_matches('.').replace('\n', " "));

        // An option drops the suffix `-ms` or `-id`, unless another field already has that shorter name.
        let short =
            |suffix| long.strip_suffix(suffix).filter(|short| schema["properties"][short.replace('-', "_")].is_null());
        let argument = match (positional.iter().position(|one| one == name), short("-ms"), short("-id")) {
            (Some(position), ..) => argument.index(position + 1).required(true),
            (_, Some(short), _) if matches!(form, Form::Milliseconds) => {
                let spoken = argument.clone().id(format!("{SPOKEN}{name}")).long(short.to_owned()).conflicts_with(name);
                arguments.push(Form::Duration.shape(if required {
                    spoken.required_unless_present(name)
                } else {
                    spoken
                }));
                argument.long(&long).hide(true)
            }
            (.., Some(short)) => argument.long(short.to_owned()).alias(&long).required(required),
            _ if required && matches!(form, Form::Flag) => argument.long(&long).default_value("false"),
            _ => argument.long(&long).required(required),
        };
        arguments.push(form.shape(argument));
    }
    arguments
}

/// Reads the fields of [`Given::resolve`] as the arguments of an operation. A refusal names the field.
pub(crate) fn typed<T: DeserializeOwned>(fields: &Value) -> Result<T, CliError> {
    let read = leasehold_input::from_json(fields.to_string().as_bytes());
    Ok(read.map_err(|error| EngineError::invalid_input(error.to_string()))?)
}

/// The values that were typed, by field.
#[derive(Debug)]
pub(crate) struct Given(Vec<(String, Typed)>);

impl Given {
    pub(crate) fn read(arguments: &[Arg], matches: &ArgMatches) -> Self {
        let values = arguments.iter().map(|argument| argument.get_id().as_str()).flat_map(|id| {
            let typed = matches.get_many::<Typed>(id).into_iter().flatten();
            typed.map(move |typed| (id.trim_start_matches(SPOKEN).to_owned(), typed.clone()))
        });
        Self(values.collect())
    }

    /// Returns them as a JSON object. Reads the server's clock only for a relative time.
    pub(crate) async fn resolve(&self, server: &Server) -> Result<Value, CliError> {
        let is_relative = self.0.iter().any(|(_, typed)| matches!(typed, Typed::FromNow(_)));
        Ok(self.at(if is_relative { server.now().await?.0 } else { 0 }))
    }

    /// Builds the JSON object, with relative times counted from `now`. Repeated options merge into one list or map.
    fn at(&self, now: i64) -> Value {
        let mut fields = json!({});
        for (name, typed) in &self.0 {
            match (&mut fields[name], typed.clone()) {
                (Value::Array(all), Typed::Value(Value::Array(more))) => all.extend(more),
                (Value::Object(all), Typed::Value(Value::Object(more))) => all.extend(more),
                (field, Typed::Value(value)) => *field = value,
                (field, Typed::FromNow(ms)) => {
                    *field = leasehold_input::rfc3339(TimestampMs(now.saturating_add(ms))).into();
                }
            }
        }
        fields
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::state::LaneState;
    use leasehold_core::time::Rfc3339;
    use std::collections::BTreeMap;

    #[derive(serde::Serialize, ToSchema)]
    struct Sample {
        lane_id: Option<String>,
        force: Option<bool>,
        kinds: Option<Vec<String>>,
        limits: Option<BTreeMap<String, u64>>,
        age_ms: Option<u64>,
        total_max_concurrent: Option<u64>,
        since: Option<Rfc3339>,
        due_at: Option<Rfc3339>,
        state: Option<LaneState>,
    }

    fn read(line: &str) -> Result<Value, String> {
        let arguments = arguments::<Sample>(&[]);
        let matches =
            clap::Command::new("x").no_binary_name(true).args(&arguments).try_get_matches_from(line.split('|'));
        Ok(Given::read(&arguments, &matches.map_err(|error| error.to_string())?).at(7_200_000))
    }

    #[test]
    fn each_kind_of_field_is_read_as_people_type_it() {
        let hour = |hour| format!("1970-01-01T0{hour}:00:00.000Z");
        for (line, fields) in [
            ("--lane|7|--force|--state|paused", json!({"lane_id": "7", "force": true, "state": "paused"})),
            ("--lane-id|a|--force=false|--age-ms|5", json!({"lane_id": "a", "force": false, "age_ms": 5})),
            ("--kinds|a,b|--kinds|c|--age|1m", json!({"kinds": ["a,b", "c"], "age_ms": 60_000})),
            (r#"--limits|a=1_000|--limits|{"b":2}"#, json!({"limits": {"a": 1000, "b": 2}})),
            ("--total-max-concurrent|3", json!({"total_max_concurrent": 3})),
            ("--total-max-concurrent|unlimited", json!({"total_max_concurrent": 0})),
            ("--since|1h|--due-at|1h", json!({"since": hour(1), "due_at": hour(3)})),
            ("--since|1970-01-01T06:00+01:00|--due-at|2h ago", json!({"since": hour(5), "due_at": hour(0)})),
        ] {
            assert_eq!(read(line), Ok(fields), "{line}");
        }
        for (line, remedy) in [
            ("--age|7", "with a unit"),
            ("--total-max-concurrent|0", "quota stop"),
            ("--limits|a", "KEY=VALUE"),
            ("--state|pause", "paused"),
            ("--since|09:00:00", "2h ago"),
        ] {
            assert!(read(line).unwrap_err().contains(remedy), "{line}");
        }
    }
}
