//! Chooses calls on API keys. They name a key by its name, because its id is random.

use super::Chooser;
use crate::call::Call;
use leasehold_contract as c;
use leasehold_core::ids::Namespace;

impl Chooser<'_> {
    /// Chooses a create, and a few calls on that key.
    pub(super) fn keying(&self) -> Vec<Call> {
        let (dice, name) = (self.dice, self.dice.pick(&["ci", "CI", "ci.2", "ann@shop", "größe"]));
        let mut create = c::CreateApiKey::new(name, dice.pick(c::Role::ALL));
        create.expires_in_ms = dice.pick(&[None, Some(1000), Some(60_000)]);
        if dice.one_in(2) {
            (create.namespace, create.lanes) = (Some(Namespace::new("sim")), vec![self.lane()]);
        }
        let call = |_| match dice.below(6) {
            0 => c::GetApiKey::new(name).into(),
            1 => c::RotateApiKey::new(name).into(),
            2 => c::RevokeApiKey::new(name).into(),
            3 => c::ListAudit::default().into(),
            4 => {
                let mut args = c::UpdateApiKey::new(name);
                (args.personal, args.max_priority) = (Some(dice.one_in(2)), dice.pick(&[None, Some(5)]));
                args.into()
            }
            _ => {
                let mut args = c::ListApiKeys::default();
                args.limit = Some(dice.pick(&[1, 9]));
                args.into()
            }
        };
        std::iter::once(create.into()).chain((0..3).map(call)).collect()
    }
}
