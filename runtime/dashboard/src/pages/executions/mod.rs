//! The list of executions with its filter, the field that finds anything, and changes to all matches.

mod change;
mod filter;
mod find;
mod list;
mod search;

pub(super) use change::conditions;
pub(super) use filter::instant;

use crate::prelude::*;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/executions", |cx| Box::pin(list::show(cx))),
    Route::get("/find", |cx| Box::pin(find::go(cx))),
    Route::action(
        "/matches/{action}",
        Scope::Operate,
        |cx| Box::pin(change::preview(cx)),
        |cx| Box::pin(change::start(cx)),
    ),
];
