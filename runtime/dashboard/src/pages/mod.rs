//! The pages, each with its routes.

mod access;
pub(crate) mod actors;
mod approvals;
mod bulk;
mod errors;
mod execution;
mod executions;
mod flows;
mod lanes;
mod limits;
mod overview;
mod schedules;
mod submit;
mod system;
mod tasks;
mod workers;

use crate::route::Route;

/// Returns all routes. The first that matches a path serves it.
pub(crate) fn routes() -> impl Iterator<Item = &'static Route> {
    const PAGES: [&[Route]; 16] = [
        overview::ROUTES,
        executions::ROUTES,
        execution::ROUTES,
        submit::ROUTES,
        tasks::ROUTES,
        flows::ROUTES,
        actors::ROUTES,
        schedules::ROUTES,
        approvals::ROUTES,
        errors::ROUTES,
        lanes::ROUTES,
        workers::ROUTES,
        limits::ROUTES,
        bulk::ROUTES,
        system::ROUTES,
        access::ROUTES,
    ];
    PAGES.into_iter().flatten()
}
