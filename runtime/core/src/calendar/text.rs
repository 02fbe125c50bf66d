//! Parses a cron expression as people paste it, and explains why one is rejected.
//!
//! `croner` does the parsing, but accepts some expressions that it then misreads, such as a month's name among the
//! weekdays. This file rejects those first. It also rejects the syntax of other schedulers with advice: a year field,
//! `H`, `L-3`, `@every`, `@reboot`, `rate(…)`, descending ranges, and `?` with a numeric weekday.
//!
//! If both the day and the weekday are restricted, either may match.

use crate::error::EngineError;
use croner::parser::CronParser;

/// The most bytes of a text.
const BYTES_MAX: usize = 1024;

/// The advice that ends an error about the number or form of the fields.
const FORM: &str = "give minute, hour, day, month and weekday, such as `30 2 * * *`, or six fields with seconds first";
/// The advice for an expression that tries to state a fixed interval.
const INTERVAL: &str = "for a fixed interval give every_ms";

/// The shorthands, each with the five fields that it stands for.
const NICKNAMES: [(&str, &str); 7] = [
    ("@YEARLY", "0 0 1 1 *"),
    ("@ANNUALLY", "0 0 1 1 *"),
    ("@MONTHLY", "0 0 1 * *"),
    ("@WEEKLY", "0 0 * * 0"),
    ("@DAILY", "0 0 * * *"),
    ("@MIDNIGHT", "0 0 * * *"),
    ("@HOURLY", "0 * * * *"),
];

/// One of the six fields.
struct Field {
    name: &'static str,
    /// The number of its values, and so its longest step.
    values: u32,
    /// The words that the field may contain, separated by spaces.
    words: &'static str,
    /// Its values, for people.
    hint: &'static str,
}

const FIELDS: [Field; 6] = [
    Field { name: "second", values: 60, words: "", hint: "0 to 59" },
    Field { name: "minute", values: 60, words: "", hint: "0 to 59" },
    Field { name: "hour", values: 24, words: "", hint: "0 to 23" },
    Field { name: "day", values: 31, words: "L W LW", hint: "1 to 31, L, LW, 15W" },
    Field {
        name: "month",
        values: 12,
        words: "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC",
        hint: "1 to 12, JAN to DEC",
    },
    Field {
        name: "weekday",
        values: 7,
        words: "SUN MON TUE WED THU FRI SAT L SUNL MONL TUEL WEDL THUL FRIL SATL",
        hint: "0 to 7, SUN to SAT, FRI#2, FRIL",
    },
];
// Positions in `FIELDS`.
const DAY: usize = 3;
const MONTH: usize = 4;
const WEEKDAY: usize = 5;

/// A parsed cron expression.
#[derive(Clone, Debug)]
pub(super) struct Text {
    /// The expression without comments, quotes or a zone, and with uniform spaces and letter case.
    pub clean: String,
    /// The parsed form, which finds the matching times.
    pub pattern: croner::Cron,
    /// True if neither the minute nor the hour starts with `*`. This decides what happens at a daylight saving change.
    pub names_times_of_day: bool,
}

impl Text {
    /// Parses an expression. Also returns the time zone, if a leading `CRON_TZ=` or `TZ=` names one.
    pub(super) fn read(pasted: &str) -> Result<(Self, Option<String>), EngineError> {
        if pasted.len() > BYTES_MAX {
            return Err(refusal(&format!(
                "the expression has {} bytes, but the limit is {BYTES_MAX}; {FORM}",
                pasted.len()
            )));
        }

        let plain = plain(pasted);
        let uncommented =
            plain.lines().flat_map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#')));
        let mut words: Vec<&str> = uncommented.collect();

        let zone = words.first().and_then(|word| word.split_once('='));
        let zone = zone.filter(|(key, _)| key.eq_ignore_ascii_case("CRON_TZ") || key.eq_ignore_ascii_case("TZ"));
        if zone.is_some() {
            words.remove(0);
        }

        let text = Self::of_words(&words).map_err(|why| refusal(&why))?;
        Ok((text, zone.map(|(_, name)| name.to_owned())))
    }

    /// Parses the words of an expression without its zone. The error is the reason for the rejection.
    fn of_words(words: &[&str]) -> Result<Self, String> {
        let upper = words.join(" ").to_ascii_uppercase();
        let (expanded, clean) = match words {
            [first, rest @ ..] if first.starts_with('@') => (nickname(first, rest)?, upper.to_ascii_lowercase()),
            _ => (upper.as_str(), upper.clone()),
        };

        let mut fields: Vec<&str> = expanded.split_whitespace().collect();
        check_shape(&fields, words)?;
        if fields.len() == 5 {
            fields.insert(0, "0");
        }

        // `*/1` means every value, so it must not count as a restriction of the day or the weekday.
        fields.iter_mut().filter(|field| **field == "*/1").for_each(|field| *field = "*");
        for (index, field) in fields.iter().enumerate() {
            check_field(index, field)?;
        }
        if fields[DAY] == "?" && fields[WEEKDAY].split(',').any(has_numeric_weekday) {
            return Err(format!(
                "the weekday `{}` beside `?` is ambiguous, because Quartz and AWS count Sunday as 1 and cron as 0; \
                 write names, such as MON-FRI",
                fields[WEEKDAY]
            ));
        }

        let pattern = parse(&fields).ok_or_else(|| format!("`{clean}` is not a valid cron expression; {FORM}"))?;
        let names_times_of_day = !fields[1..DAY].iter().any(|field| field.starts_with(['*', '/']));
        Ok(Self { clean, pattern, names_times_of_day })
    }
}

/// Returns an `invalid_input` that names the field `cron`.
pub(super) fn refusal(why: &str) -> EngineError {
    EngineError::invalid_input(format!("cron: {why}"))
}

/// Removes quotes and invisible marks, and undoes a word processor's dashes.
pub(super) fn plain(pasted: &str) -> String {
    let kept =
        pasted.chars().filter(|c| !matches!(c, '"' | '\'' | '`' | '\u{2018}'..='\u{201f}' | '\u{200b}' | '\u{feff}'));
    kept.map(|c| if matches!(c, '\u{2010}'..='\u{2014}' | '\u{2212}') { '-' } else { c }).collect()
}

/// Passes six fields to `croner`. Returns `None` if it rejects them.
fn parse(fields: &[&str]) -> Option<croner::Cron> {
    // A range that ends on Sunday ends at 7, unless it also begins there.
    let weekdays = fields[WEEKDAY].replace("SUN-SUN", "0-0").replace("0-SUN", "0-0").replace("-SUN", "-7");
    let weekdays: Vec<_> = numbered(&weekdays, WEEKDAY, 0).split(',').map(explicit_weekdays).collect();
    let text = format!("{} {} {}", fields[..MONTH].join(" "), numbered(fields[MONTH], MONTH, 1), weekdays.join(","));
    CronParser::builder().sloppy_ranges(true).build().parse(&text).ok()
}

/// Replaces the names in a field with numbers from `first` on. Stored schedules may have a name in places where
/// `croner` accepts only a number, as in `*/MAR`.
fn numbered(field: &str, index: usize, first: u32) -> String {
    let names = FIELDS[index].words.split(' ').take(FIELDS[index].values as usize);
    names.zip(first..).fold(field.to_owned(), |text, (name, number)| text.replace(name, &number.to_string()))
}

/// Rewrites one item of the weekday field, so that `croner` gives it the meaning that stored schedules rely on.
fn explicit_weekdays(item: &str) -> String {
    // `5#2L` means the last Friday. `croner` would refuse it.
    let item = match item.split_once('#') {
        Some((days, week)) if week.ends_with('L') => format!("{days}#L"),
        _ => item.to_owned(),
    };
    // `5/2` continues to 7, which is Sunday. `croner` would stop at 6.
    match item.split_once('/') {
        Some((first, step)) if !first.is_empty() && !first.contains(['*', '-']) => format!("{first}-7/{step}"),
        _ => item,
    }
}

/// Returns the fields that a word such as `@daily` stands for. `rest` has the words after it, which must be none.
fn nickname(word: &str, rest: &[&str]) -> Result<&'static str, String> {
    match (NICKNAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)), rest.first()) {
        (Some((_, fields)), None) => Ok(fields),
        (Some(_), Some(command)) => Err(trailing(command)),
        _ if word.eq_ignore_ascii_case("@reboot") => {
            Err("@reboot is not supported; submit the execution when your program starts".to_owned())
        }
        _ if word.eq_ignore_ascii_case("@every") => Err(format!("@every is not supported; {INTERVAL}")),
        _ => Err(format!("`{}` is unknown; write @hourly, @daily, @weekly, @monthly or @yearly", word.escape_debug())),
    }
}

/// Returns the error for a line of a crontab that was pasted with its command.
fn trailing(word: &str) -> String {
    format!("`{}` follows the fields and looks like a command; give only the timing", word.escape_debug())
}

/// Refuses the forms of other programs, and a wrong number of fields. `words` has the fields as they were written.
fn check_shape(fields: &[&str], words: &[&str]) -> Result<(), String> {
    const YEAR: &str = "remove the year, and give starts_at or ends_at to limit the time";
    let first = fields.first().copied().unwrap_or_default();
    if first.starts_with("CRON(") {
        return Err("cron(…) is AWS syntax; give only the first five fields, with weekdays as names".to_owned());
    }
    if first.starts_with("RATE(") {
        return Err(format!("rate(…) is AWS syntax; {INTERVAL}"));
    }
    if fields.iter().take(2).any(|field| field.ends_with(':') || field.contains('=')) {
        return Err(
            "the expression begins with the name of a setting; give only its value, such as `30 2 * * *`".to_owned()
        );
    }
    if let Some(command) = (5..fields.len()).find(|index| is_command(fields[*index])) {
        return Err(trailing(words[command]));
    }
    match fields {
        [_, _, day, _, weekday, last] if *day == "?" || *weekday == "?" || is_year(last) => Err(format!(
            "the sixth field is a year, as in AWS, but Leasehold reads six fields as starting with seconds; {YEAR}"
        )),
        [_, _, _, _, _] | [_, _, _, _, _, _] => Ok(()),
        [_, _, _, _, _, _, _] => {
            Err(format!("seven fields with a year at the end, as in Quartz, are not supported; {YEAR}"))
        }
        [] => Err(format!("the expression is empty; {FORM}")),
        [_] => Err(format!("the expression has only one field; {FORM}")),
        _ => Err(format!("the expression has {} fields; {FORM}", fields.len())),
    }
}

/// Splits a field into its groups of adjacent letters, such as `MON` and `FRI` in `MON-FRI`.
fn letter_runs(field: &str) -> impl Iterator<Item = &str> {
    field.split(|c: char| !c.is_alphabetic()).filter(|run| !run.is_empty())
}

/// Returns true if a word after the fifth field looks like a shell command: it has letters that are not a weekday.
fn is_command(word: &str) -> bool {
    let like_weekday = |run: &str| FIELDS[WEEKDAY].words.split(' ').take(7).any(|name| run.starts_with(name));
    letter_runs(word).next().is_some_and(|run| !matches!(run, "L" | "H") && !like_weekday(run))
}

fn is_year(field: &str) -> bool {
    field.bytes().take_while(u8::is_ascii_digit).count() == 4
}

/// Returns true if an item of the weekday field gives a day as a number. A number after `#` or `/` is not a day.
fn has_numeric_weekday(item: &str) -> bool {
    item.split(['#', '/']).next().is_some_and(|days| days.contains(|c: char| c.is_ascii_digit()))
}

/// Checks one field by itself, so that the error can name it. `index` is its position in `FIELDS`.
fn check_field(index: usize, field: &str) -> Result<(), String> {
    let Field { name, values, words, hint } = FIELDS[index];
    let shown = field.escape_debug();
    if letter_runs(field).any(|run| run == "H") {
        return Err(format!(
            "H in the {name} is Jenkins syntax; write a number, and give jitter_ms to spread the load"
        ));
    }

    let steps = field.split(',').filter_map(|item| item.split_once('/')?.1.parse::<u32>().ok());
    if steps.max().is_some_and(|step| step > values) {
        return Err(format!(
            "the step of the {name} `{shown}` is above {values}, the number of values in that field; {INTERVAL}"
        ));
    }

    // `croner` would accept these items, and give them a meaning that the author did not intend.
    let items = || field.split(',');
    let misread = |item: &str| {
        item.is_empty()
            || item.contains(['+', '@'])
            || (item.contains('?') && field != "?")
            || (item.contains('W') && index == DAY && !item.ends_with('W'))
            || (item == "L" && (index == WEEKDAY || items().any(|other| other == "LW")))
    };

    // Let `croner` judge the rest, in an expression that restricts only this field.
    let mut alone = ["*"; 6];
    alone[index] = field;
    let known = letter_runs(field).all(|run| words.split(' ').any(|word| word == run));
    if !known || items().any(misread) || (field != "*" && parse(&alone).is_none()) {
        return Err(format!(
            "the {name} `{shown}` is not valid; \
             write {hint}, *, a comma-separated list, an ascending range like 1-5 or a step like */2"
        ));
    }
    Ok(())
}
