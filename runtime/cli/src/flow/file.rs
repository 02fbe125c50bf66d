//! Reads a flow file and builds the body of `POST /v1/flows` from it.
//!
//! Values are copied as text, so no number loses precision. The server validates the flow, and [`super::locate`] maps
//! its errors to lines of the file.

use super::lenient::{compact, strict};
use super::object::{Object, items, written};
use crate::error::{CliError, invalid};
use crate::payload::base64;
use leasehold_core::ids::FlowId;
use serde::de::IgnoredAny;
use std::fmt::Display;

/// Converts a file to strict JSON, keeping its line numbers. `needs` lists the required fields, for the error about an
/// empty file.
pub(crate) fn decode(name: &str, bytes: &[u8], needs: &str) -> Result<String, CliError> {
    let text = strict(&leasehold_input::text(bytes).map_err(|error| invalid(name, error))?);
    if text.trim().is_empty() {
        return Err(invalid(name, format!("the file is empty; it needs an object with {needs}")));
    }
    let Err(error) = leasehold_input::from_json::<IgnoredAny>(text.as_bytes()) else { return Ok(text) };

    // The text is not valid JSON. Report the position, with a hint for common mistakes.
    let line = text.lines().nth(error.line.saturating_sub(1)).unwrap_or_default();
    let (before, from) = line.split_at(line.floor_char_boundary(error.column.saturating_sub(1)));
    let hint = match from.chars().next() {
        _ if error.message.starts_with("EOF") => "; a bracket or quote is not closed",
        _ if error.message.contains("escape") => "; escape each backslash with a second backslash",
        _ if from.starts_with("NaN") || from.starts_with("Infinity") => "; JSON has no NaN or Infinity, use null",
        _ if from.starts_with("```") => "; remove the lines of the Markdown fence",
        Some(c) if c.is_alphabetic() || "'‘’“”„".contains(c) => {
            "; field names and strings need straight double quotes"
        }
        _ => "",
    };
    let place = format!("{name}:{}:{}", error.line, before.chars().count() + 1);
    Err(invalid(&place, format!("not JSON: {}{hint}", error.message)))
}

/// A parsed flow file. All its parts are slices of `text`, so a part's address gives its line number.
pub(super) struct FlowFile<'a> {
    /// The file's name, for errors.
    pub name: &'a str,
    pub text: &'a str,
    pub top: Object<'a>,
    /// The JSON text and the fields of each member.
    pub members: Vec<(&'a str, Object<'a>)>,
}

impl<'a> FlowFile<'a> {
    /// Splits the output of [`decode`].
    pub fn parse(name: &'a str, text: &'a str) -> Result<Self, CliError> {
        let top =
            Object::parse(text).ok_or_else(|| invalid(name, "expected an object with `flow_kind` and `members`"))?;
        let mut file = Self { name, text, top, members: Vec::new() };
        let Some(list) = file.top.get("members") else { return Ok(file) };
        for json in items(list).ok_or_else(|| file.refuse(list, "members: expected a list"))? {
            let member = Object::parse(json).ok_or_else(|| file.refuse(json, "each member must be an object"))?;
            file.members.push((json, member));
        }
        Ok(file)
    }

    /// Returns `file:line` of a slice of the text.
    pub fn place(&self, part: &str) -> String {
        let offset = part.as_ptr().addr() - self.text.as_ptr().addr();
        format!("{}:{}", self.name, self.text[..offset].matches('\n').count() + 1)
    }

    pub fn refuse(&self, part: &str, cause: impl Display) -> CliError {
        invalid(&self.place(part), cause)
    }

    /// Returns the id that the file gives the flow.
    pub fn flow_id(&self) -> Result<Option<FlowId>, CliError> {
        let Some(json) = self.top.get("flow_id") else { return Ok(None) };
        let id = self.top.text("flow_id").unwrap_or_default().parse();
        id.map(Some).map_err(|error| self.refuse(json, format!("flow_id: {error}")))
    }

    /// Builds the request. It drops white space and comments, so a reformatted file is still the same flow.
    pub fn request(&self, id: FlowId) -> String {
        let members: Vec<_> = self.members.iter().map(|(_, member)| member_request(member)).collect();
        let own = [("flow_id", format!("\"{id}\"")), ("members", format!("[{}]", members.join(",")))];
        // A second `members` is passed on, for the server to refuse.
        let first = self.top.0.iter().position(|(name, _)| name == "members");
        let rest = self.top.0.iter().enumerate().filter(|(at, (name, _))| Some(*at) != first && name != "flow_id");
        written(own.into_iter().chain(rest.map(|(_, (name, json))| (name.as_str(), compact(json)))))
    }
}

/// Builds a member's JSON, with its `payload` as bytes in `input_payload`.
///
/// A payload that is sent as JSON is stored with an encoding, so a repeated submit would no longer match a stored flow.
fn member_request(member: &Object<'_>) -> String {
    let payloads = member.0.iter().filter(|(name, _)| name == "payload" || name == "input_payload").count();
    written(member.0.iter().map(|(name, json)| match name.as_str() {
        "payload" if payloads == 1 => ("input_payload", format!("\"{}\"", base64(compact(json).as_bytes()))),
        name => (name, compact(json)),
    }))
}
