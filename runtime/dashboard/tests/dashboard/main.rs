//! Requests the pages of a node on the memory store, and reads their HTML.

mod site;
mod world;

mod changes;
mod cost;
mod every_page;
mod execution;
mod executions;
mod figures;
mod flows;
mod ids;
mod login;
mod navigation;
mod overview;
mod pages;
mod previews;
mod search;
mod states;
mod wording;
