//! The rows of quota policies.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file is the last, so it calls `$then`.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_quotas {
    ($then:ident $($earlier:tt)*) => {
        $then! {
            $($earlier)*
            /// Quota policies, which limit the rate and the concurrency of executions.
            quotas: Quotas {
                /// Create a quota policy.
                ///
                /// An existing one stays as it is. Attach it through `quota_policy_id` in the policy of an execution.
                call create_quota_policy(CreateQuotaPolicy) -> LimitAnswer:
                    POST "/v1/quotas" [
                        needs(Operate, Server), grows, repeatable, cli("quota create")
                    ];
                /// Change the limits of a quota policy.
                ///
                /// Running executions continue.
                call update_quota_policy(UpdateQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/update" [
                        needs(Operate, Server), repeatable, cli("quota update")
                    ];
                /// Stop a quota policy, so that its executions cannot start.
                ///
                /// Running executions continue.
                call stop_quota_policy(StopQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/stop" [
                        needs(Operate, Server), repeatable, cli("quota stop")
                    ];
                /// Resume a stopped quota policy.
                call resume_quota_policy(ResumeQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/resume" [
                        needs(Operate, Server), repeatable, cli("quota resume")
                    ];
                /// Delete a quota policy.
                ///
                /// Attached executions then run without it.
                call delete_quota_policy(DeleteQuotaPolicy) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/delete" [
                        needs(Operate, Server), repeatable, cli("quota delete")
                    ];
                /// Show a quota policy with its load.
                call read_quota_policy_limits(ReadQuotaPolicyLimits) -> QuotaLimits:
                    GET "/v1/quotas/{quota_policy_id}" [needs(Read, Limit), cli("quota show")];
                /// List the quota policies.
                call list_quota_policies(ListQuotaPolicies) -> QuotaPolicyPage:
                    GET "/v1/quotas" [needs(Read, Limit), cli("quota list")];
                /// Show one key of a quota policy with its limits and its load.
                ///
                /// A key that was never used has the policy's limits and no load.
                call read_quota_key(ReadQuotaKey) -> QuotaKeyStatus:
                    GET "/v1/quotas/{quota_policy_id}/keys/{key}" [needs(Read, Server), cli("quota key show")];
                /// Give one key limits of its own.
                ///
                /// The key's other limits are unchanged. Running executions continue.
                call set_quota_key(SetQuotaKey) -> QuotaKeyStatus:
                    PUT "/v1/quotas/{quota_policy_id}/keys/{key}" [
                        needs(Operate, Server), repeatable, cli("quota key set")
                    ];
                /// Return one key to the limits of its quota policy.
                call unset_quota_key(UnsetQuotaKey) -> QuotaKeyStatus:
                    DELETE "/v1/quotas/{quota_policy_id}/keys/{key}" [
                        needs(Operate, Server), repeatable, cli("quota key unset")
                    ];
                /// List the keys of a quota policy that are in use or have limits of their own.
                call list_quota_keys(ListQuotaKeys) -> QuotaKeyPage:
                    GET "/v1/quotas/{quota_policy_id}/keys" [needs(Read, Server), cli("quota key list")];
                /// Take a slot for an execution on behalf of an outside scheduler.
                ///
                /// The slot lasts for one window, and beyond it while the execution runs.
                call check_admission(CheckAdmission) -> AdmissionOutcome:
                    POST "/v1/quotas/{quota_policy_id}/admit" [
                        needs(Work, Server), manual, repeatable, cli("quota admit")
                    ];
                /// Return a slot that an outside scheduler took.
                ///
                /// The slot of a claim returns only with its lease.
                call release_admission(ReleaseAdmission) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/release" [
                        needs(Work, Server), manual, free, repeatable, cli("quota release")
                    ];
                /// Free the overdue slots of a page of quota policies, and recount slots and waiters.
                call reconcile_quota_counters(ReconcileQuotaCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-quotas" [needs(Admin, Server), repeatable, cli("quota reconcile")];
            }
        }
    };
}
