//! The rows of budgets.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_budgets {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_quotas! {
            $then $($earlier)*
            /// Budgets, which limit the amounts that executions spend.
            budgets: Budgets {
                /// Create a budget.
                ///
                /// An existing budget stays as it is. Attach it through `budget_ids` in the policy of an execution.
                call create_budget(CreateBudget) -> LimitAnswer:
                    POST "/v1/budgets" [
                        needs(Operate, Server), grows, repeatable, cli("budget create")
                    ];
                /// Change the limits of a budget.
                call update_budget(UpdateBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/update" [
                        needs(Operate, Server), repeatable, cli("budget update")
                    ];
                /// Stop a budget, so that its executions cannot start or make reservations.
                ///
                /// Running executions continue, and their usage is still counted.
                call stop_budget(StopBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/stop" [needs(Operate, Server), repeatable, cli("budget stop")];
                /// Resume a stopped budget.
                call resume_budget(ResumeBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/resume" [
                        needs(Operate, Server), repeatable, cli("budget resume")
                    ];
                /// Delete a budget and its usage.
                ///
                /// Attached executions then run without it.
                call delete_budget(DeleteBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/delete" [needs(Operate, Server), repeatable, cli("budget delete")];
                /// Show a budget with its usage.
                call get_budget_status(GetBudgetStatus) -> BudgetStatus:
                    GET "/v1/budgets/{budget_id}" [needs(Read, Limit), cli("budget show")];
                /// Show the usage and limits under an id, even if no budget has it.
                call read_budget_usage_and_limits(ReadBudgetUsageAndLimits) -> BudgetUsage:
                    GET "/v1/budgets/{budget_id}/usage" [needs(Read, Limit), cli("budget usage")];
                /// List the budgets.
                call list_budgets(ListBudgets) -> BudgetPage:
                    GET "/v1/budgets" [needs(Read, Limit), cli("budget list")];
                /// Set the usage of a budget to zero and start its next interval.
                call reset_budget(ResetBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/reset" [needs(Operate, Server), cli("budget reset")];
                /// Record the usage of a running execution.
                ///
                /// Usage that would exceed a hard limit is not counted, and closes the budget to new claims.
                call report_usage(ReportUsage) -> UsageAnswer:
                    POST "/v1/executions/{execution_id}/usage" [
                        needs(Work, Limit), by_epoch, holder
                    ];
                /// Record usage that does not belong to an execution.
                ///
                /// Usage that would exceed a hard limit is not counted, and closes the budget to new claims.
                call report_usage_admin(ReportUsageAdmin) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/usage" [
                        needs(Work, Limit), holder, cli("budget report")
                    ];
                /// Count the usage of an execution so that it can be released later.
                call record_spend(RecordSpend) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/spend" [
                        needs(Work, Limit), by_epoch, holder, cli("budget spend")
                    ];
                /// Subtract the recorded spending of an execution from a budget.
                ///
                /// Spending from before the last reset is not subtracted. The execution's reservations are released.
                call release_budget(ReleaseBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/release" [needs(Work, Server), repeatable, cli("budget release")];
                /// Reserve part of a budget before the exact cost is known.
                ///
                /// A reservation under a lease ends with that lease.
                call reserve_budget(ReserveBudget) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/reserve" [
                        needs(Work, Limit), by_epoch, holder, repeatable,
                        cli("budget reserve")
                    ];
                /// Replace a reservation with the amounts that were spent.
                ///
                /// Amounts that exceed a hard limit are counted up to that limit. They count even if the reservation
                /// has ended.
                call settle_budget(SettleBudget) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/settle" [
                        needs(Work, Limit), by_epoch, holder, repeatable, cli("budget settle")
                    ];
                /// Recount the reservations and waiters of a page of budgets.
                call reconcile_budget_counters(ReconcileBudgetCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-budgets" [needs(Admin, Server), repeatable, cli("budget reconcile")];
            }
        }
    };
}
