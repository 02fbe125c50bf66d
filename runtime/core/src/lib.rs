//! The rules of Leasehold as pure functions, with the data that they work on: identifiers, records, states, policies,
//! commands and decisions.
//!
//! This crate is internal to `leasehold`. Only the items that the stable crates re-export are meant for applications.
//!
//! Nothing in this crate awaits, reads a clock, draws a random number or
//! allocates an identifier. A command, the records it names and the current
//! time give a `Decision` or a typed rejection; stores apply what
//! was decided and know no rule of their own.
//!
//! The modules form four layers. Each uses only itself and those before it, which `cargo xtask tidy` checks.
//! A module may re-export an item of a later layer.
//!
//! | Layer | Contents |
//! |---|---|
//! | values | Identifiers, times, errors, policies and states |
//! | records | The stored data of each feature, its bytes, and the overlay (`view`) in which changes are staged |
//! | rules | The commands, and the definitions from which commands are built |
//! | views | Explanations, listings and checks of what the rules have decided. No decision depends on them |

// Layer: values
pub mod backoff;
pub mod calendar;
pub mod capability;
mod encoding;
pub mod error;
pub mod handle;
pub mod ids;
pub mod partition;
pub mod policy;
mod schema;
pub mod state;
mod subject;
pub mod suspension;
pub mod tags;
pub mod tail;
mod text;
pub mod time;
pub mod token;
pub mod trace;

// Layer: records
pub mod access;
pub mod bulk;
pub mod catalogue;
pub mod codec;
pub mod decision;
pub mod envelope;
pub mod erasure;
pub mod event;
pub mod flow;
#[doc(hidden)]
pub mod full_policy;
pub mod hook;
pub mod index;
pub mod log;
pub mod mailbox;
pub mod record;
pub mod retention;
pub mod search;
pub mod steps;
pub mod stream;
pub mod view;
pub mod wait_view;
#[doc(hidden)]
pub mod wire;

// Layer: rules
pub mod command;
pub mod inbox;
pub mod schedule;

// Layer: views
pub mod approval;
pub mod explain;
pub mod invariant;
pub mod wait_lists;
