//! The imports that most pages need.

pub(crate) use crate::context::{Cx, SHARED_MS};
pub(crate) use crate::links::Link;
pub(crate) use crate::parts::card::{card, empty, is_blank, more, table, title};
pub(crate) use crate::parts::chart::{bars, gauge, spark};
pub(crate) use crate::parts::confirm::Confirm;
pub(crate) use crate::parts::controls::{
    act, ask, ask_main, button, checkbox, command, copy, field, hidden, menu, select, shell, tabs,
};
pub(crate) use crate::parts::id::{clipped, short_id};
pub(crate) use crate::parts::json;
pub(crate) use crate::parts::mark::{Tone, icon, look, mark, marked_pill, pill, state_mark, symbol};
pub(crate) use crate::parts::number::{count, dash, duration, grouped, or_dash, percent, plural, rough, size};
pub(crate) use crate::parts::refusal::{failed, needs, notice, sentence};
pub(crate) use crate::reply::{Answer, Page, Reply, Section};
pub(crate) use crate::route::Route;
pub(crate) use leasehold_access::{Denial, Scope};
pub(crate) use leasehold_contract::{EngineError, EngineResult};
pub(crate) use maud::{Html, html};
