//! Finds a cycle among the dependencies of a flow, so that the error can name its members.

use crate::shown;
use std::collections::BTreeMap;

/// The number of members that a message names.
const SHOWN_MAX: usize = 12;

/// Finds one cycle among dependencies, each given as the names of its upstream and its downstream member.
///
/// Returns the index of the dependency that closes the cycle, and a message. The search follows each dependency once.
pub fn circle(dependencies: &[(&str, &str)]) -> Option<(usize, String)> {
    // For each member, the indexes of the dependencies that it waits for and that the search has not followed yet.
    let mut unwalked: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, (_, downstream)) in dependencies.iter().enumerate() {
        unwalked.entry(downstream).or_default().push(index);
    }

    // Search depth first, from downstream to upstream. `places` has the position of each member on the current path.
    for &(_, start) in dependencies {
        let mut path = vec![start];
        let mut places = BTreeMap::from([(start, 0)]);
        while let Some(&name) = path.last() {
            let Some(index) = unwalked.get_mut(name).and_then(Vec::pop) else {
                places.remove(name);
                path.pop();
                continue;
            };

            // An upstream that is already on the path closes a cycle.
            let (upstream, _) = dependencies[index];
            if let Some(first) = places.insert(upstream, path.len()) {
                let mut names: Vec<_> = path[first..].iter().take(SHOWN_MAX).map(|name| shown(name)).collect();
                names.extend((path.len() - first > SHOWN_MAX).then(|| "…".to_owned()));
                names.push(shown(upstream));
                let circle = names.join(" after ");
                return Some((index, format!("the dependencies form a cycle: {circle}; remove one dependency")));
            }
            path.push(upstream);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_members_of_the_circle_are_named() {
        assert_eq!(circle(&[("a", "b"), ("a", "c"), ("b", "d"), ("c", "d")]), None);
        let (index, message) = circle(&[("b", "tail"), ("a", "b"), ("b", "a"), ("head", "a")]).unwrap();
        assert_eq!((index, &*message), (2, "the dependencies form a cycle: b after a after b; remove one dependency"));
    }

    #[test]
    fn a_long_circle_is_cut() {
        let names: Vec<_> = (0..10_000).map(|number| number.to_string()).collect();
        let ring: Vec<_> = (0..10_000).map(|at| (&*names[(at + 1) % 10_000], &*names[at])).collect();
        assert!(circle(&ring).unwrap().1.contains("after 11 after … after 0;"));
    }
}
