//! Compares the facts of a scenario with the server and the world.

use super::server::{Server, items};
use super::stage::Stage;
use super::table::{Expected, Members};
use super::world::State;
use super::{Verdict, brief};
use leasehold_client::encoded;
use leasehold_sdk::category;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The executions that the script has submitted.
#[derive(Default)]
pub struct Executions {
    /// The id of the last one.
    pub current: String,
    named: BTreeMap<String, String>,
}

impl Executions {
    pub fn add(&mut self, name: &str, id: &Value) {
        id.as_str().unwrap_or_default().clone_into(&mut self.current);
        self.named.insert(name.to_owned(), self.current.clone());
    }

    /// Names the run that a schedule has just created, which must be the only execution without a name.
    pub async fn name_run(&mut self, name: &str, server: &Server) -> Verdict {
        let page = server.get("/v1/search").await?;
        let ids = items(&page["items"]).iter().map(|item| &item["execution_id"]);
        let unnamed: Vec<_> = ids.filter(|id| !self.named.values().any(|named| *id == named)).collect();
        same("executions without a name", 1, unnamed.len())?;
        self.add(name, unnamed[0]);
        Ok(())
    }

    async fn have_ended(&self, server: &Server) -> Verdict<bool> {
        for id in self.named.values() {
            if server.about(id, "").await?["completed_at_ms"].is_null() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes a named execution the current one, or else the current one's child or undo of that name.
    pub async fn turn_to(&mut self, name: &str, server: &Server) -> Verdict {
        let page = server.about(&self.current, "/steps").await?;
        let spawn = items(&page["items"]).iter().rfind(|entry| entry["kind"] == "spawn" && entry["name"] == name);
        let id = self.named.get(name).map(String::as_str).or_else(|| spawn?["child_id"].as_str());
        id.ok_or("an unknown name")?.clone_into(&mut self.current);
        Ok(())
    }
}

/// Returns the first difference. The result and the frames are read by the driver's client.
pub async fn compare(stage: &Stage<'_>, executions: &Executions, expected: &Expected) -> Verdict {
    let (server, id) = (&stage.server, executions.current.as_str());
    let state = async |id: &str| Ok::<_, String>(server.about(id, "").await?["public_state"].take());
    if let Some(expected) = expected.all_ended {
        same("all_ended", expected, executions.have_ended(server).await?)?;
    }
    if let Some(expected) = &expected.state {
        same("state", expected, state(id).await?)?;
    }
    for (name, expected) in expected.states.iter().flatten() {
        same(name, expected, state(executions.named.get(name).ok_or("an unknown name")?).await?)?;
    }
    compare_effects(&stage.world.state.borrow(), expected)?;
    if let Some(part) = &expected.reason {
        let reason = server.about(id, "").await?["failure_reason"].take();
        if !reason.as_str().is_some_and(|reason| reason.contains(part)) {
            return Err(format!("reason: {part:?} is not in {}", brief(reason)));
        }
    }
    if expected.attempts.is_some() || expected.category.is_some() {
        let attempts = server.about(id, "/attempts").await?;
        let attempts = items(&attempts["attempts"]);
        same_if("attempts", expected.attempts.as_ref(), attempts.len())?;
        same_if("category", expected.category.as_ref(), attempts.last().map(|last| &last["failure_category"]))?;
    }
    if let Some(count) = expected.executions {
        same("executions", count, server.executions().await?)?;
    }
    if expected.journal.is_some() || expected.misused.is_some() || expected.children.is_some() {
        let page = server.about(id, "/steps").await?;
        let entries = items(&page["items"]);
        same_if("journal", expected.journal.as_ref(), entries.iter().filter_map(outline).collect::<Vec<_>>())?;
        let misused = entries.iter().any(|entry| entry["category"] == category::STEP_MISUSED);
        same_if("misused", expected.misused.as_ref(), misused)?;
        let mut children = BTreeMap::new();
        for spawn in entries.iter().filter(|entry| expected.children.is_some() && entry["kind"] == "spawn") {
            if let (Some(name), Some(id), None) =
                (spawn["name"].as_str(), spawn["child_id"].as_str(), spawn.get("undoes"))
            {
                children.insert(name, state(id).await?);
            }
        }
        same_if("children", expected.children.as_ref(), children)?;
    }
    if let Some(cause) = &expected.explain {
        let answer = server.about(id, "/explain").await?;
        if !items(&answer["blockers"]).iter().any(|blocker| blocker["cause"] == *cause) {
            return Err(format!("explain: no {cause} in {answer}"));
        }
    }
    for (key, expected) in expected.items.iter().flatten() {
        same(key, expected, server.items_of(key).await?)?;
    }
    for (path, part) in expected.reads.iter().flatten() {
        let answer = server.get(&path.replace("{id}", &encoded(id))).await?;
        if !contains(&answer, part) {
            return Err(format!("{path}: {part} is not in {answer}"));
        }
    }
    for (call, expected) in [("result", &expected.result), ("follow", &expected.frames), ("text", &expected.text)] {
        let Some(expected) = expected else { continue };
        // These calls would wait for the end.
        same("state", "completed", state(id).await?)?;
        let members = Members::from_iter([("execution".into(), id.into()), ("timeout_ms".into(), 60_000.into())]);
        let answer = stage.wait(call, stage.call(call, members)).await?;
        same(call, expected, answer.map_err(|error| format!("{call}: {error}"))?)?;
    }
    Ok(())
}

/// Compares the facts that need no call to the server.
pub fn compare_effects(state: &State, expected: &Expected) -> Verdict {
    same_if("effects", expected.effects.as_ref(), &state.effects)?;
    for (effect, count) in expected.counts.iter().flatten() {
        same(effect, count, state.counts.get(effect).unwrap_or(&0))?;
    }

    if let Some(only) = &expected.only {
        for effect in state.effects.iter().chain(only.keys()) {
            let count = state.counts.get(effect).copied().unwrap_or_default();
            let [least, most] = only.get(effect).copied().unwrap_or_default();
            if !(least..=most).contains(&count) {
                return Err(format!("only: {effect:?} happened {count} times, expected {least} to {most}"));
            }
        }
    }

    if let Some([earlier, later]) = &expected.order
        && state.effects.iter().skip_while(|effect| *effect != later).any(|effect| effect == earlier)
    {
        return Err(format!("order: {later:?} happened before {earlier:?}"));
    }

    for (part, most) in expected.most_at_gates.iter().flatten() {
        let is_too_many = |gates: &&Vec<String>| gates.iter().filter(|gate| gate.contains(part)).count() > *most;
        if let Some(gates) = state.overlaps.iter().find(is_too_many) {
            return Err(format!("most_at_gates: {gates:?} ran at once, but the limit for {part:?} is {most}"));
        }
    }

    same_if("distinct_keys", expected.distinct_keys, state.keys.iter().collect::<BTreeSet<_>>().len())?;
    same_if("keys", expected.keys.as_ref(), numbered(&state.keys))
}

/// Compares two values as JSON.
pub fn same(fact: &str, expected: impl Serialize, found: impl Serialize) -> Verdict {
    let (expected, found) = (json!(expected), json!(found));
    if expected == found {
        Ok(())
    } else {
        Err(format!("{fact}: expected {}, found {}", brief(expected), brief(found)))
    }
}

fn same_if(fact: &str, expected: Option<impl Serialize>, found: impl Serialize) -> Verdict {
    expected.map_or(Ok(()), |expected| same(fact, expected, found))
}

/// Returns true if a value has all members of a pattern. A text of the pattern that begins with `~` is a part of one.
pub fn contains(value: &Value, pattern: &Value) -> bool {
    match (value, pattern) {
        (_, Value::Object(members)) => members.iter().all(|(name, part)| contains(&value[name], part)),
        (Value::Array(all), Value::Array(parts)) => {
            all.len() == parts.len() && all.iter().zip(parts).all(|(one, part)| contains(one, part))
        }
        (Value::String(text), Value::String(part)) => part.strip_prefix('~').map_or(text == part, |p| text.contains(p)),
        _ => value == pattern,
    }
}

/// Gives equal keys equal numbers, from 0 in the order of their first use.
fn numbered(keys: &[String]) -> Vec<usize> {
    let mut numbers = BTreeMap::new();
    let number = |key| {
        let next = numbers.len();
        *numbers.entry(key).or_insert(next)
    };
    keys.iter().map(number).collect()
}

/// Returns the kind and the name of an entry. A `woke` depends on timing, and is left out.
fn outline(entry: &Value) -> Option<String> {
    let kind = entry["kind"].as_str().filter(|kind| *kind != "woke")?;
    Some(entry["name"].as_str().map_or_else(|| kind.to_owned(), |name| format!("{kind} {name}")))
}
