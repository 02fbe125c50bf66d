//! Samples of the commands on API keys and on the audit, and of their answers.

use super::sample::{enums, samples, structs};
use leasehold_core::access::{
    ApiKey, ApiKeyId, ApiKeySecret, AuditCall, AuditId, CreateApiKey, Role, SecretDigest, SigningSecret, UpdateApiKey,
};
use leasehold_core::command::{
    ApiKeyChange, BeginAudit, ChangeApiKey, EndAudit, EndLogin, SeedSigningSecret, StoreApiKey, TrimAudit,
};

structs! {
    StoreApiKey { key }
    ChangeApiKey { id change }
    SeedSigningSecret { secret }
    EndLogin { issuer expires_at }
    BeginAudit { call detail }
    EndAudit { id outcome }
    TrimAudit {}
}

enums! {
    ApiKeyChange { Rotate { digest grace_ms expires_at }, Revoke, Use, Update { 0 } }
}

samples! {
    draw;
    ApiKeyId, AuditId => Self(draw.any());
    SecretDigest => ApiKeySecret::new(draw.any(), [1; 32]).digest();
    SigningSecret => Self::new([draw.any(); 32]);
    ApiKey => {
        let mut key = CreateApiKey::new("a", Role::Worker).record(draw.any(), draw.any(), draw.any()).unwrap();
        (key.namespace, key.lanes) = draw.any();
        (key.budget_ids, key.quota_policy_id) = draw.any();
        (key.expires_at, key.extensions) = draw.any();
        key
    };
    UpdateApiKey => {
        let mut args = Self::new("a");
        (args.lanes, args.max_priority) = draw.any();
        args
    };
    AuditCall => {
        let mut call = Self::new(draw.any::<String>(), draw.any::<String>());
        (call.key_id, (call.address, call.target)) = draw.any();
        call
    };
}
