//! The contract, operation by operation, on every store.
//!
//! A case is written against the traits of the contract and looks into the
//! store only to see what an operation has left there. Each is one test per
//! target, named `<concern>::<operation>::<case>::<target>`. After each case
//! the checker reads the whole store.
//!
//! The concern `automatic` holds the cases in which timers fire by
//! themselves; in all others the case drives every step by name.

mod api_keys;
mod automatic;
mod case;
mod damage;
mod executions;
mod fencing;
mod flows;
mod frames;
mod grants;
mod handles;
mod journal;
mod leases;
mod limited;
mod maintenance;
mod operator;
mod purity;
mod reads;
mod registry;
mod signals;
mod states;
mod suite;
mod suspension;
mod timed;
mod work;

/// Declares the file `<concern>/<operation>.rs` of each derived operation.
macro_rules! modules {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[$doc:meta])* $kind:ident $name:ident $args:tt -> $outcome:ident: $method:ident $path:literal $more:tt;)*
    })*) => {
        $(mod $concern { $(pub mod $name;)* })*
    };
}

leasehold_operations::derived_operations!(modules);
