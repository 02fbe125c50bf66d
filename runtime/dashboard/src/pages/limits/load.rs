//! Adds up how much work is using a quota policy, for the list of limits and the page of a quota.
//!
//! The policy's own counts cover only the work without a quota key, so the counts of its keys are added to them.

use crate::prelude::*;
use leasehold_contract::{ListQuotaKeys, QuotaStatus};

/// The maximum number of keys of one policy that are read.
const KEYS_MAX: u32 = 1000;

/// The numbers of executions that are running, have started in the current rate window, and wait for the quota.
#[derive(Clone, Default)]
pub(super) struct Load {
    pub active: u64,
    pub in_window: u64,
    pub waiting: u64,
    /// The number of keys that add to the sums.
    keys: u64,
    /// The reason why the sums may be too low.
    gap: Option<String>,
}

impl Load {
    /// Reads the sums. If some keys cannot be counted, the result records the reason instead of failing.
    pub async fn read(cx: &Cx, quota: &QuotaStatus) -> Self {
        let mut args = ListQuotaKeys::new(quota.quota_policy_id);
        args.limit = Some(KEYS_MAX);
        let sum = async {
            let page = cx.engine.list_quota_keys(args).await?;
            let gap = page.next.map(|_| format!("Only {} quota keys were counted.", grouped(KEYS_MAX.into())));
            let mut load = Self { gap, ..Self::default() };
            for key in page.items.iter().filter(|key| key.active + key.in_window + key.waiting > 0) {
                load = Self { keys: load.keys + 1, ..load }.plus(key.active, key.in_window, key.waiting);
            }
            Ok(load)
        };

        // A caller who is confined to one namespace must not see the counts of quota keys.
        let unknown = |cause| Self { gap: Some(cause), ..Self::default() };
        let of_keys = if cx.is_confined() {
            unknown("Work with a quota key is not counted here, because it may belong to other customers.".to_owned())
        } else {
            let kept = cx.cached::<Self>(&quota.quota_policy_id.to_string(), SHARED_MS, sum).await;
            kept.map_or_else(|error| unknown(sentence(&error)), |load| (*load).clone())
        };
        of_keys.plus(quota.active, quota.in_window, quota.waiting)
    }

    fn plus(self, active: u64, in_window: u64, waiting: u64) -> Self {
        Self {
            active: self.active + active,
            in_window: self.in_window + in_window,
            waiting: self.waiting + waiting,
            ..self
        }
    }

    /// Returns true if no quota key contributes to the sums, so that they can be compared with the policy's limits.
    pub const fn is_keyless(&self) -> bool {
        self.keys == 0 && self.gap.is_none()
    }

    /// Renders one of the sums, as "at least" if some keys were not counted.
    pub fn show(&self, sum: u64) -> Html {
        html! {
            @match &self.gap {
                None => (count(sum)),
                Some(gap) => span title=(gap) { @if sum == 0 { (dash()) } @else { "at least " (grouped(sum)) } },
            }
        }
    }

    /// Shows a sum beside the limit that each key has for itself.
    pub fn against(&self, sum: u64, limit: u64) -> Html {
        if self.is_keyless() {
            return super::share(sum, super::limited(limit), false);
        }
        html! {
            (self.show(sum))
            span.faint { @if limit == 0 { " · no limit" } @else { " · each key up to " (grouped(limit)) } }
        }
    }
}
