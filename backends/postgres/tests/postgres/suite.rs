//! Runs the shared store suite on PostgreSQL.

use crate::support::Place;

leasehold_backend_suite::every_store!(Place);
leasehold_backend_suite::whole_batches!(Place);
leasehold_backend_suite::with_membership!(Place);
