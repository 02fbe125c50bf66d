//! Makes `leasehold retention set` ask for confirmation before it removes anything.

use crate::connection::Connection;
use crate::error::CliError;
use crate::fields::typed;
use leasehold_contract::{Retention, RetentionPreview, SetRetention};
use serde_json::Value;

/// Fails if the rule would delete data now, unless a person confirms it.
pub(crate) async fn confirm(connection: &Connection, fields: &Value) -> Result<(), CliError> {
    // Preview the rule with a dry run. No question is needed if it keeps data forever or already is a dry run.
    let mut rule: SetRetention = typed(fields)?;
    if rule.forever || std::mem::replace(&mut rule.dry_run, true) {
        return Ok(());
    }

    let server = connection.server()?;
    let loss = match server.ask(server.engine.set_retention(rule.clone())).await {
        Ok(settings) => settings.would_remove.and_then(loss),
        // A corrupt record makes the preview fail, but it must still be possible to set the rule.
        Err(error) if error.refusal().is_some_and(|refusal| refusal.code() == "corruption") => {
            Some(format!("The data that the rule would delete cannot be counted: {error}."))
        }
        Err(error) => return Err(error),
    };
    let Some(loss) = loss else { return Ok(()) };

    let age = rule.max_age_ms.map_or_default(|ms| format!("The rule keeps data for {}. ", in_words(ms)));
    let refusal = format!("nothing was changed. {age}{loss} Pass --yes to set the rule");
    connection.confirm(&format!("{age}{loss} Set the rule?"), refusal)
}

/// Describes what the rule would delete. Returns `None` if it would certainly delete nothing.
fn loss(preview: RetentionPreview) -> Option<String> {
    let (count, what) =
        if preview.events > 0 { (preview.events, "events") } else { (preview.executions, "executions") };
    match (count, preview.is_partial) {
        (0, false) => None,
        (0, true) => Some("The store is too large to count what the rule would delete.".to_owned()),
        (_, false) => Some(format!("This would permanently delete {count} {what} now.")),
        (_, true) => Some(format!("This would permanently delete at least {count} {what} now.")),
    }
}

/// Spells out the unit of a time, because `6m` may have been meant as months.
fn in_words(ms: u64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes")];
    let (size, unit) = units.into_iter().find(|(size, _)| ms >= 2 * size).unwrap_or((1000, "seconds"));
    format!("{}{} {unit}", if ms.is_multiple_of(size) { "" } else { "about " }, ms / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_names_the_unit_and_comes_unless_nothing_would_go() {
        assert_eq!([360_000, 2_592_000].map(in_words), ["6 minutes", "about 43 minutes"]);
        let mut preview = RetentionPreview::default();
        assert_eq!(loss(preview), None);
        preview.is_partial = true;
        assert!(loss(preview).is_some());
        preview.executions = 7;
        assert_eq!(loss(preview).unwrap(), "This would permanently delete at least 7 executions now.");
    }
}
