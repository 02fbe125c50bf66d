//! Stores an operator's placement overrides: `leasehold cluster drain`, `hold`, `release`, `move` and `unpin`.

use super::access::{Access, in_time};
use super::view::{Asking, Member, View, spelled};
use super::{CommandError, Shown};
use leasehold_actors::cluster::{Hold, PlacementOverrides};
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::ClusterCommand;
use leasehold_cli::output::printable;
use leasehold_core::partition::Partition;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// The reason for a hold is limited, because every heartbeat reads it.
const REASON_CHARS_MAX: usize = 200;

const POLL_EVERY: Duration = Duration::from_millis(200);

/// The wait for a drain ends after this time without a move.
const DRAIN_PATIENCE: Duration = Duration::from_secs(30);

/// Carries out a subcommand that changes the placement overrides.
pub(super) async fn store(access: &Access, command: &ClusterCommand) -> Result<Shown, CommandError> {
    let view = View::read(access, Asking::Nobody).await?;

    let (overrides, text) = match command {
        ClusterCommand::Drain { node, undo: true, .. } => {
            let (member, _) = view.find(node)?;
            let overrides =
                change(access, &view, |overrides| overrides.drained.retain(|node| *node != member.node)).await?;
            (overrides, format!("{} is not drained", member.name()))
        }
        ClusterCommand::Drain { node, wait, .. } => drain(access, &view, view.find(node)?.0, *wait).await?,
        ClusterCommand::Hold { reason } => {
            let hold = hold(reason)?;
            let overrides = change(access, &view, |overrides| overrides.hold = Some(hold.clone())).await?;
            (overrides, "balancing is on hold until you run `leasehold cluster release`".to_owned())
        }
        ClusterCommand::Release => {
            (change(access, &view, |overrides| overrides.hold = None).await?, "balancing is not on hold".to_owned())
        }
        ClusterCommand::Move { partition, node } => {
            let (number, label) = (number(&view, *partition)?, label_for_pin(&view, node)?);
            let overrides =
                change(access, &view, |overrides| drop(overrides.pins.insert(number, label.to_owned()))).await?;
            (overrides, format!("{} is pinned to {label}", spelled(*partition)))
        }
        ClusterCommand::Unpin { partition: Some(partition), .. } => {
            let number = number(&view, *partition)?;
            let overrides = change(access, &view, |overrides| drop(overrides.pins.remove(&number))).await?;
            (overrides, format!("{} is not pinned", spelled(*partition)))
        }
        ClusterCommand::Unpin { .. } => {
            (change(access, &view, |overrides| overrides.pins.clear()).await?, "no partition is pinned".to_owned())
        }
        _ => return Err(CommandError::Usage("this subcommand changes nothing")),
    };

    // The JSON output shows all overrides, with each pinned partition under its name.
    let pin = |(number, label): (&i32, _)| Some((spelled(Partition::from_number((*number).into())?), label));
    let pins: BTreeMap<_, _> = overrides.pins.iter().filter_map(pin).collect();
    Ok(Shown {
        text: printable(&text),
        json: json!({ "hold": overrides.hold, "drained": overrides.drained, "pins": pins }),
    })
}

/// Changes the placement overrides, and forgets the drains of nodes that are gone.
async fn change(
    access: &Access,
    view: &View,
    edit: impl Fn(&mut PlacementOverrides),
) -> Result<PlacementOverrides, CommandError> {
    let changed = PlacementOverrides::change(access.store(), |overrides| {
        // Forget a drain only if the view has the drain, but not its node. A drain that the view lacks may be another
        // operator's, for a node that has joined since.
        overrides.drained.retain(|node| view.member(*node).is_some() || !view.wishes.drained.contains(node));
        edit(overrides);
    });
    in_time(changed).await
}

/// Builds a hold with this reason, in the name of the user who runs the command.
fn hold(reason: &str) -> Result<Hold, CommandError> {
    let reason = reason.trim().to_owned();
    if !(1..=REASON_CHARS_MAX).contains(&reason.chars().count()) {
        return Err(CommandError::Refused(format!("the reason must be 1 to {REASON_CHARS_MAX} characters long")));
    }
    let mut names = ["SUDO_USER", "USER", "LOGNAME"].into_iter().filter_map(|name| std::env::var(name).ok());
    Ok(Hold { by: names.find(|name| !name.is_empty()).unwrap_or_else(|| "an operator".to_owned()), reason })
}

/// Returns the number under which a partition's pin is stored, or an error if the store has no such partition.
fn number(view: &View, partition: Partition) -> Result<i32, CommandError> {
    let unknown = || format!("the store has no partition {}; `cluster partitions` lists them", spelled(partition));
    view.config.contains(partition).then(|| partition.number()).ok_or_else(|| CommandError::Refused(unknown()))
}

/// Returns the label of a node, if a pin to it would bring a partition to that node.
fn label_for_pin<'a>(view: &'a View, node: &str) -> Result<&'a str, CommandError> {
    let (member, info) = view.find(node)?;
    let namesakes =
        view.members.iter().filter_map(Member::live_info).filter(|it| it.label == info.label && !it.leaving);
    let cause = if !view.is_sharing(member.node) {
        format!("is {} and cannot take partitions", view.state(member))
    } else if namesakes.count() > 1 {
        "shares its label with another node, but a pin needs a unique label; give each node its own cluster.label"
            .to_owned()
    } else {
        return Ok(&info.label);
    };
    Err(CommandError::Refused(format!("{} {cause}", member.name())))
}

/// Marks a node as drained. With `waits`, it then waits for as long as the node keeps losing partitions.
async fn drain(
    access: &Access,
    view: &View,
    member: &Member,
    waits: bool,
) -> Result<(PlacementOverrides, String), CommandError> {
    let (node, name) = (member.node, member.name());
    if !view.members.iter().any(|other| other.node != node && view.is_sharing(other.node)) {
        return Err(CommandError::Refused(format!("no other node can take the partitions of {name}; start one first")));
    }

    let overrides = change(access, view, |overrides| overrides.drained.extend([node])).await?;
    if !waits {
        return Ok((overrides, format!("{name} is draining")));
    }

    let clock = SystemClock::default();
    let mut fewest_owned = usize::MAX;
    let mut last_move = clock.monotonic();
    loop {
        let view = View::read(access, Asking::Nobody).await?;
        let owned = view.owned(node);
        if owned == 0 {
            return Ok((overrides, format!("{name} is drained")));
        }
        if owned < fewest_owned {
            fewest_owned = owned;
            last_move = clock.monotonic();
        } else if clock.monotonic() >= last_move + DRAIN_PATIENCE {
            return Err(CommandError::GivenUp(format!(
                "{name} still has {owned} partitions, and none has moved for {} s; the drain stays in force, and \
                 `leasehold cluster why` names the cause",
                DRAIN_PATIENCE.as_secs()
            )));
        }
        clock.sleep(POLL_EVERY).await;
    }
}
