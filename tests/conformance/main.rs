//! The contract, operation by operation, on every store.
//!
//! A case is written against the traits of the contract and looks into the
//! store only to see what an operation has left there. Each is one test per
//! target, named `<topic>::<operation>::<case>::<target>`. After each case
//! the checker reads the whole store.
//!
//! The topic `automatic` holds the cases in which timers fire by
//! themselves; in all others the case drives every step by name.

mod access;
mod actors;
mod api_keys;
mod automatic;
mod case;
mod damage;
mod erase;
mod executions;
mod fencing;
mod flows;
mod frames;
mod grants;
mod groups;
mod handles;
mod journal;
mod leases;
mod limited;
mod live_actors;
mod maintenance;
mod operator;
mod purity;
mod reads;
mod registry;
mod schedules;
mod signals;
mod states;
mod steps;
mod suite;
mod suspension;
mod tasks;
mod timed;
mod work;

/// Declares an operation's file in the folder of its concern, or requires it in the folder of its `topic`.
macro_rules! cases_of {
    ($name:ident [topic($topic:ident) $($others:tt)*]) => {
        #[expect(unused_imports, reason = "the import fails if the file is missing")]
        use crate::$topic::$name as _;
    };
    ($name:ident [$other:tt $($others:tt)*]) => { cases_of!($name [$($others)*]); };
    ($name:ident []) => { pub mod $name; };
}

/// Declares the folder of a concern, and requires the file `<topic>/<operation>.rs` of each row.
macro_rules! folder_of {
    // These folders list their own files.
    (executions $cases:tt) => {};
    (leases $cases:tt) => {};
    (suspension $cases:tt) => {};
    (flows $cases:tt) => {};
    (reads $cases:tt) => {};
    (operator $cases:tt) => {};
    (work $cases:tt) => {};
    (maintenance $cases:tt) => {};
    // The concern has this name because it is a tag in the OpenAPI document.
    (looking $cases:tt) => { mod search $cases };
    ($concern:ident $cases:tt) => { mod $concern $cases };
}

macro_rules! modules {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident $parameters:tt -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters $getters:tt)?)*) => {
        $(folder_of!($concern { $(cases_of!($name [$($attribute)*]);)* });)*
    };
}

leasehold_operations::operations!(modules);
