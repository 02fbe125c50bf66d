//! API keys and the audit.

pub mod create_api_key;
pub mod get_api_key;
pub mod list_api_keys;
pub mod list_audit;
pub mod revoke_api_key;
pub mod rotate_api_key;
pub mod update_api_key;
