//! Personal keys, the grants of people, changed keys and logouts.

use crate::platform::BUDGET;
use crate::scopes::wait_for;
use crate::world::*;
use leasehold_access::{Access, Caller, Grant, GrantTerms, Guarded, Proxy, Scope};
use leasehold_contract::*;
use leasehold_core::access::EndedLogins;
use leasehold_core::time::TimestampMs;
use leasehold_generators::{Dice, suspending};
use uuid::Uuid;

pub async fn vote(voter: &Guarded, at: &str, answer: &str) -> &'static str {
    let signal_id = Uuid::from_u128(at.len() as u128).into();
    let mut args =
        DeliverApproval::new(id(1), lane("a:mail"), WaitpointName::Key(at.to_owned()), signal_id, answer, at);
    args.source_identity = format!("head of {at}");
    code(voter.deliver_approval_signal(args).await)
}

async fn voters(world: &World) -> Vec<String> {
    let approval = world.engine.explain_execution(ExplainExecution::new(id(1))).await.unwrap().approval;
    approval.expect("the wait is open").votes.into_iter().map(|vote| vote.by).collect()
}

#[tokio::test(start_paused = true)]
async fn a_personal_key_votes_once_as_itself_also_with_a_waitpoints_token() {
    let world = World::new().await;
    let (_, handle) = running(&*world.engine, create(id(1), "a", "a:mail")).await;
    let first = wait_for(&world, &handle, &["legal", "finance", "risk"], 2).await.primary;
    let key = args!(CreateApiKey, {"name": "ann", "role": "operator", "personal": true, "groups": ["finance", "risk"]});
    let ann = world.key(key).await;
    for (at, expected) in [("legal", "vote_refused"), ("finance", "ok"), ("risk", "vote_refused")] {
        assert_eq!(vote(&ann, at, "approved").await, expected);
    }
    let signal = suspending::signal(&Dice::new(0), id(1), first.waitpoint_id, first.waitpoint_token);
    assert_eq!(code(ann.deliver_signal(signal).await), "vote_refused");
    assert_eq!(voters(&world).await, ["ann"]);
}

#[tokio::test(start_paused = true)]
async fn a_person_who_votes_at_two_nodes_at_once_counts_once() {
    for second_name in ["ann", "Ann"] {
        let world = World::new().await;
        let (_, handle) = running(&*world.engine, create(id(1), "a", "a:mail")).await;
        wait_for(&world, &handle, &["finance", "risk"], 2).await;
        let [one, other] = ["ann", second_name].map(|name| {
            let person = Caller::person(name, vec!["finance".to_owned(), "risk".to_owned()], "approver", None);
            world.other_access(|options| options.without_audit = true).guard(person.unwrap())
        });
        let codes = tokio::join!(vote(&one, "finance", "approved"), vote(&other, "risk", "approved"));
        assert_eq!((codes, voters(&world).await.len()), (("ok", "vote_refused"), 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_person_has_the_lanes_and_limits_of_each_granted_namespace() {
    let world = World::new().await;
    world.engine.create_budget(CreateBudget::new(BUDGET)).await.unwrap();
    world.engine.stop_budget(StopBudget::new(BUDGET)).await.unwrap();
    let mut terms = GrantTerms::default();
    (terms.lanes, terms.budget_ids, terms.max_priority) = (vec![lane("mail")], vec![BUDGET], Some(5));
    let grant = |group, role, namespace| Grant::new(group, role, namespace).unwrap();
    assert!(grant("all", "operator", None).with_terms(terms.clone()).is_err());
    let access = world.other_access(|options| {
        options.proxy = Proxy::new(&["::1".to_owned()], "X-User", "X-Groups").ok();
        let shop = grant("shop", "operator", Some("shop")).with_terms(terms).unwrap();
        options.grants = vec![grant("bank", "viewer", Some("bank")), shop, grant("staff", "viewer", None)];
    });
    let within = |groups: &str, name| {
        let person = access.resolve_proxy("::1".parse().ok(), &[b"ann"], &[groups.as_bytes()]).unwrap().unwrap();
        person.within(&namespace(name))
    };
    let ann = access.guard(within("bank,shop", "shop").unwrap());
    assert_eq!(ann.caller().namespaces(), ["bank", "shop"].map(namespace));
    assert_eq!(
        code(ann.create_execution(CreateExecution { priority: 6, ..create(id(1), "shop", "mail") }).await),
        "limit_refused"
    );
    ann.create_execution(create(id(1), "shop", "mail")).await.unwrap();
    assert!(world.engine.poll_tasks(poll("mail")).await.unwrap().is_empty());
    assert_eq!(ann.list_budgets(ListBudgets::default()).await.unwrap().items.len(), 1);
    assert!(within("bank,shop", "other").is_none());
    for (groups, name) in [("bank,shop", "bank"), ("shop,staff", "other")] {
        assert_eq!(within(groups, name).unwrap().scopes(), [Scope::Read]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_key_has_its_new_lanes_after_five_seconds() {
    let world = World::new().await;
    let secret = world.secret(confined("a")).await;
    for (lanes, expected) in [(&["mail"][..], "ok"), (&[], "lane_refused")] {
        world.engine.update_api_key(args!(UpdateApiKey, {"key": "a", "lanes": lanes})).await.unwrap();
        world.advance(5000).await;
        assert_eq!(code(world.guard(&secret).await.create_execution(create(id(1), "a", "mail")).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_logout_ends_the_copies_of_its_cookie_at_every_node_and_no_other_login() {
    let world = World::new().await;
    let brief = world.secret(args!(CreateApiKey, {"name": "ann", "role": "viewer", "expires_in_ms": 60_000})).await;
    let (here, there) = (&world.access, &world.other_access(|_| {}));
    let holder = async |access: &Access, cookie: &str| code(access.resolve_cookie(cookie, None).await);
    for key in [&brief, ROOT] {
        let other = here.login(key, None).await.unwrap().text;
        world.advance(1).await;
        let copied = here.login(key, None).await.unwrap().text;
        assert_eq!(holder(there, &copied).await, "ok");
        here.logout(&copied, None).await.unwrap();
        let next = here.login(key, None).await.unwrap().text;
        for (node, health) in [(here, Health::Well), (there, Health::Well), (there, Health::Failing)] {
            world.keys.set(health);
            let codes = [holder(node, &copied).await, holder(node, &other).await, holder(node, &next).await];
            assert_eq!(codes, ["unauthorized", "ok", "ok"]);
            world.advance(5000).await;
        }
        world.keys.set(Health::Well);
    }
}

#[test]
fn a_flood_of_logouts_revives_none_and_ends_only_older_logins() {
    let (mut ended, expiries) = (EndedLogins::new(None), (1..=300).map(|number| TimestampMs(2 * number)));
    expiries.clone().for_each(|at| ended.insert(at, TimestampMs(0)));
    assert!(expiries.clone().all(|at| ended.contains(at)));
    assert_eq!([87, 89].map(|at| ended.contains(TimestampMs(at))), [true, false]);
}
