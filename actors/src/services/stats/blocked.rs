//! Counts the ready executions that cannot start because of a paused or disabled lane, a spent budget or a full quota.
//!
//! `read_lane_demand` subtracts this count, so that an autoscaler starts no workers for work that cannot run. A limit's
//! *room* is the number of executions that it would still admit. A quota policy can give each key, such as a customer,
//! its own quota, and can also have a [total](leasehold_core::record::limits).
//!
//! Executions in the state `rate_limited` are not included in any field of `LaneDemand`. If several lanes share a
//! quota, each lane assumes that it can use all of the quota's free capacity, so their combined demand can be too high.

use crate::engine::{EngineHandle, remote_calls};
use crate::services::limits::quota_record;
use leasehold_contract::{EngineResult, ReadLaneDemand};
use leasehold_core::record::Record;
use leasehold_core::record::limits::{Budget, LimitId, Quota};
use std::collections::{BTreeMap, BTreeSet};

const OP: &str = "read_lane_demand";

/// Counts of ready executions, grouped by their limits.
///
/// Each list has the budgets, then the quota policy if there is one, and then the quota of the key if there is one.
type Limited = Vec<(Vec<LimitId>, u64)>;

/// Counts the ready executions with limits in the partitions of this node.
pub(crate) fn limited_here(engine: &EngineHandle, args: &ReadLaneDemand) -> Limited {
    let mut sums = BTreeMap::<_, u64>::new();
    for tally in engine.env.meters.tallies().values() {
        for (limits, count) in tally.lock().inventory.limited(&args.lane_id) {
            *sums.entry(limits).or_default() += count;
        }
    }
    sums.into_iter().collect()
}

/// Returns how many of a lane's `ready` executions no worker can get now.
pub(super) async fn count(engine: &EngineHandle, args: &ReadLaneDemand, ready: u64) -> EngineResult<u64> {
    if ready == 0 || engine.lane_order(OP, &args.lane_id).await?.is_some_and(|order| !order.state.hands_out()) {
        return Ok(ready);
    }
    // The work of a node that does not respond counts as demand.
    let others = remote_calls::call_all::<Limited>(engine, remote_calls::READ_LIMITED, args).await;
    let limited: Limited = others.into_iter().flatten().chain(limited_here(engine, args)).collect();

    // Read the limits. `rooms` has how many more executions each one admits. A budget appears only if it is spent.
    let mut homes = BTreeMap::<_, BTreeSet<_>>::new();
    for limit in limited.iter().flat_map(|(limits, _)| limits) {
        homes.entry(limit.home(&engine.env.options.partitions)).or_default().insert(limit.key());
    }
    let now = engine.env.time.now();
    let mut rooms = BTreeMap::new();
    let mut quotas = BTreeMap::new();
    for (home, keys) in homes {
        for record in engine.read(OP, home, &Vec::from_iter(keys)).await?.iter().flatten() {
            let spent = Record::named::<Budget>(record).filter(|budget| !budget.admits());
            rooms.extend(spent.map(|budget| (LimitId::Budget(budget.id), 0)));
            quotas.extend(Record::named::<Quota>(record).map(|quota| (quota.id, quota)));
        }
    }

    // Read the room of each policy's total. Also read its pooled slots: a key without a record of its own has its used
    // slots stored with the policy.
    let mut blocked = 0;
    let mut pools = BTreeMap::new();
    let mut total_rooms = BTreeMap::new();
    for (id, quota) in &quotas {
        total_rooms.extend(quota.total()?.map(|total| (LimitId::Quota(*id), total.load.room(now))));
        pools.insert(*id, quota_record::pooled(engine, quota).await?);
    }

    // Give each group as much as its tightest limit admits, and deduct that from the quotas that groups share.
    let stored = |id| quotas.get(&id).map_or_else(|| Quota::unused(id), |quota| Quota::clone(quota));
    for (mut limits, count) in limited {
        let policy = limits.iter().copied().find(|limit| matches!(limit, LimitId::Quota(_)));
        // Work out the room of the group's quota, which is last in its list.
        if let Some(&LimitId::Quota(id)) = limits.last() {
            let mut quota = stored(id);
            // With a key, the policy's terms apply to the key's quota, so the policy itself is not a limit.
            if let [.., LimitId::Quota(policy), _] = limits[..] {
                quota = quota_record::of_key(quota, &stored(policy), pools.get(&policy).map_or(&[], Vec::as_slice))?;
                limits.remove(limits.len() - 2);
            }
            // A quota that was never created limits nothing.
            if quota.head.created_at.is_some() {
                rooms.entry(LimitId::Quota(id)).or_insert_with(|| quota.room(now));
            }
        }

        // Take the smallest room, and then deduct it from the policy's total and from the last limit.
        let mut admitted = limits.iter().filter_map(|limit| rooms.get(limit).copied()).fold(count, u64::min);
        if let Some(room) = policy.and_then(|policy| total_rooms.get_mut(&policy)) {
            admitted = admitted.min(*room);
            *room -= admitted;
        }
        if let Some(room) = limits.last().and_then(|limit| rooms.get_mut(limit)) {
            *room -= admitted;
        }
        blocked += count - admitted;
    }
    Ok(blocked.min(ready))
}
