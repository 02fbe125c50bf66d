//! The list of executions with its filter, the field that finds anything, and changes to many.

mod change;
mod choice;
mod filter;
mod find;
mod groups;
mod list;
mod matcher;
mod previews;
mod row;
mod search;
mod states;

pub(super) use change::conditions;
pub(super) use groups::GroupNames;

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
    Route::action(
        "/rows/{action}",
        Scope::Operate,
        |cx| Box::pin(choice::question(cx)),
        |cx| Box::pin(choice::change(cx)),
    ),
];
