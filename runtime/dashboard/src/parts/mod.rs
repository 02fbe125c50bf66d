//! The HTML components and text formats that the dashboard's pages share.

pub(crate) mod card;
pub(crate) mod cause;
pub(crate) mod chart;
pub(crate) mod confirm;
pub(crate) mod controls;
pub(crate) mod figures;
pub(crate) mod id;
pub(crate) mod json;
pub(crate) mod mark;
pub(crate) mod number;
pub(crate) mod paging;
pub(crate) mod refusal;
pub(crate) mod sieve;
pub(crate) mod time;
