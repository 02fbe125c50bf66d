//! Runs the checks of `leasehold doctor` on the settings and the nodes of a cluster.

use crate::cluster_command::{Access, Asking, View, troubles};
use crate::config::{Cluster, Config};
use crate::options::cluster_tls;
use leasehold::cluster::ClusterReport;
use leasehold_cli::doctor::Finding;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// Checks the certificates for the traffic between nodes, if there are any.
pub fn listener(cluster: &Cluster, listen: SocketAddr) -> Finding {
    const CHECK: &str = "cluster listener";
    match cluster_tls(cluster) {
        Err(error) => Finding::failure(CHECK, error, "fix this setting, or the server will not start"),
        Ok(Some(_)) => Finding::ok(CHECK, format!("{listen}, with TLS and your certificates")),
        Ok(None) => Finding::ok(CHECK, format!("{listen}, with TLS and the node's own keys")),
    }
}

/// Reports the nodes of the cluster and the links between them. If the store cannot be read, this returns nothing,
/// because other checks report that.
pub async fn members(config: &Config) -> Vec<Finding> {
    const CHECK: &str = "cluster";
    let Ok(access) = Access::open(config).await else { return Vec::new() };
    let view = View::read(&access, Asking::Reports).await;
    access.close().await;
    let Some(view) = view.ok().filter(|view| !view.members.is_empty()) else { return Vec::new() };

    let warning =
        |(_, text)| Finding::warning(CHECK, text, "if this persists, see `leasehold cluster` and the nodes' logs");
    let mut findings: Vec<_> = troubles(&view).into_iter().map(warning).collect();
    if findings.is_empty() {
        findings.push(Finding::ok(CHECK, format!("members: {}; all respond and no link is down", view.members.len())));
    }

    let reports = view.members.iter().filter_map(|member| Some((member.name(), member.report.as_ref()?)));
    findings.extend(missing_code(&reports.collect::<Vec<_>>()));
    findings
}

/// Finds the nodes that own partitions, but lack a kind of live actor or a `single` fleet that another node has.
/// A `single` fleet claims on only one node at a time.
fn missing_code(nodes: &[(String, &ClusterReport)]) -> Vec<Finding> {
    const REMEDY: &str = "unless a rollout is in progress, run the same application on that node, or set `weight = 0` \
                          in its cluster settings";
    let code = |report: &ClusterReport| -> BTreeSet<String> {
        let kinds = report.actor_kinds.iter().map(|kind| format!("the live actor {kind:?}"));
        let fleets = report.single_fleets.iter().map(|name| format!("the single fleet {name:?}"));
        kinds.chain(fleets).collect()
    };
    let all: BTreeSet<_> = nodes.iter().flat_map(|(_, report)| code(report)).collect();

    let mut findings = Vec::new();
    // `share` is the number of partitions that a node owns once the cluster is balanced.
    for (name, report) in nodes.iter().filter(|(_, report)| report.share > 0) {
        let own = code(report);
        let missing: Vec<_> = all.difference(&own).map(String::as_str).collect();
        if !missing.is_empty() {
            let detail = format!("{name} owns partitions, but cannot run {}", missing.join(" or "));
            findings.push(Finding::warning("actors and fleets", detail, REMEDY));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(share: usize, names: &[&str]) -> ClusterReport {
        let mut report = ClusterReport::default();
        report.share = share;
        report.actor_kinds = names.iter().map(ToString::to_string).collect();
        report.single_fleets.clone_from(&report.actor_kinds);
        report
    }

    #[test]
    fn only_an_owner_that_lacks_code_is_reported() {
        let nodes = [("app", report(4, &["cart"])), ("server", report(4, &[])), ("gateway", report(0, &[]))];
        let findings = missing_code(&nodes.each_ref().map(|(name, report)| ((*name).to_owned(), report)));
        let details: Vec<_> = findings.iter().map(|finding| &finding.detail).collect();
        assert_eq!(
            details,
            [r#"server owns partitions, but cannot run the live actor "cart" or the single fleet "cart""#]
        );
    }
}
