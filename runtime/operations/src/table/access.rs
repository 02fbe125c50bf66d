//! The rows of API keys and the audit log.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro. `$same_trait` holds earlier
//! rows that belong to the same trait as this file's.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_access {
    ($then:ident [$($earlier:tt)*] $($same_trait:tt)*) => {
        $crate::rows_of_search! {
            $then $($earlier)*
            /// Checks and repairs of the store, API keys and the audit.
            upkeep: Upkeep {
                $($same_trait)*
                /// Create an API key, and show its secret once.
                ///
                /// Names the lanes that are already private to its namespace.
                call create_api_key(CreateApiKey) -> ApiKeyIssued:
                    POST "/v1/api-keys" [
                        needs(Admin, Server), issues_key, topic(access), grows, cli("api-key create")
                    ];
                /// List the API keys by name.
                call list_api_keys(ListApiKeys) -> ApiKeyPage:
                    GET "/v1/api-keys" [needs(Admin, Server), topic(access), cli("api-key list")];
                /// Show an API key, without its secret.
                call get_api_key(GetApiKey) -> ApiKeyView:
                    GET "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), cli("api-key show")];
                /// Change the lanes, limits, ceilings, groups or expiry of an API key.
                ///
                /// The change reaches every node within five seconds. Existing work and schedules keep their limits.
                call update_api_key(UpdateApiKey) -> ApiKeyView:
                    POST "/v1/api-keys/{key}/update" [
                        needs(Admin, Server), topic(access), repeatable, cli("api-key update")
                    ];
                /// Give an API key a new secret.
                ///
                /// The old secret works for another day. One from an earlier rotation ends at once.
                call rotate_api_key(RotateApiKey) -> ApiKeyIssued:
                    POST "/v1/api-keys/{key}/rotate" [
                        needs(Admin, Server), issues_key, topic(access), cli("api-key rotate")
                    ];
                /// Delete an API key.
                ///
                /// Every node rejects the key within five seconds. The work and schedules created with it continue.
                call revoke_api_key(RevokeApiKey) -> ApiKeyView:
                    DELETE "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), cli("api-key revoke")];
                /// List the audited calls, newest first.
                ///
                /// A page reads at most 10,000 entries. It may be short although more follow.
                call list_audit(ListAudit) -> AuditPage:
                    GET "/v1/audit" [needs(Admin, Server), topic(access), cli("audit")];
            }
        }
    };
}
