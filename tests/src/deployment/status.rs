//! Parses the output of `vesta ctl cluster status`.

use std::collections::BTreeMap;
use std::path::Path;

use crate::process::run_vesta;

/// A cluster's routers and shard placement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The routers, by id.
    pub routers: BTreeMap<u64, Router>,
    /// The routers that hold each shard.
    pub shard_replicas: Vec<Vec<u64>>,
    /// The latest Raft term of the metadata group `meta`, then of each shard. Every election starts a new term.
    pub terms: Vec<u64>,
    /// Whether the shards have finished moving between routers.
    pub is_placement_stable: bool,
}

/// One router's line in the status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Router {
    /// The router's name.
    pub name: String,
    /// The router's zone, if it has one.
    pub zone: Option<String>,
    /// The number of shards that the router has a replica of.
    pub replica_count: usize,
    /// The number of shards that the router leads.
    pub leader_count: usize,
}

impl Status {
    /// Queries the process with this data directory. Returns `None` if the command fails.
    ///
    /// # Panics
    /// The output can't be parsed.
    pub async fn query(data: &Path) -> Option<Self> {
        let data = data.to_str().expect("a plain path");
        let output = run_vesta(&["ctl", "--data", data, "cluster", "status"], "").await;
        (output.code == Some(0)).then(|| {
            let read = output.stdout.lines().try_fold(Self::default(), Self::parse_line);
            read.unwrap_or_else(|| panic!("this can't be read: {}", output.stdout))
        })
    }

    /// Parses one line into the status. Returns `None` if the line is malformed.
    fn parse_line(mut self, line: &str) -> Option<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let word_after = |word: &str| Some(words[words.iter().position(|it| *it == word)? + 1].trim_end_matches(','));
        match words[..] {
            [name, "id", id, ..] => {
                let replica_count = word_after("holds")?.parse().ok()?;
                let leader_count = word_after("leads")?.parse().ok()?;
                let router =
                    Router { name: name.into(), zone: word_after("in").map(Into::into), replica_count, leader_count };
                self.routers.insert(id.parse().ok()?, router);
            }
            ["meta", ..] => self.terms.push(word_after("term")?.parse().ok()?),
            ["shard", _, ..] => {
                self.terms.push(word_after("term")?.parse().ok()?);
                let (_, voters) = line.split_once(" voters ")?;
                let (voters, _) = voters.split_once(',').unwrap_or((voters, ""));
                self.shard_replicas.push(voters.split(' ').map_while(|voter| voter.parse().ok()).collect());
            }
            _ => self.is_placement_stable |= line.ends_with("every shard is in its place"),
        }
        Some(self)
    }

    /// The imbalance of a per-router count: its maximum minus its minimum.
    pub fn imbalance(&self, count_of: impl Fn(&Router) -> usize) -> usize {
        let counts = || self.routers.values().map(&count_of);
        counts().max().unwrap_or(0) - counts().min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_status_output_is_parsed() {
        let text = "\
routers
  router-0             id 1    10.0.0.1:5280            up in west, holds 2 shards, leads 1
  router-1             id 4    10.0.0.2:5280            up, holds 1 shards, leads 0
  2 routers, every shard is in its place

groups
  meta       leader 1 in term 1, voters 1 4
  shard 0    leader 1 in term 3, voters 1 4, 7 sessions
  shard 1    NO LEADER in term 3, voters 1 to become 1 4";
        let status = text.lines().try_fold(Status::default(), Status::parse_line).expect("the status parses");
        assert_eq!((status.shard_replicas.clone(), status.is_placement_stable), (vec![vec![1, 4], vec![1]], true));
        assert_eq!(status.terms, [1, 3, 3]);
        assert_eq!(
            status.routers[&1],
            Router { name: "router-0".into(), zone: Some("west".into()), replica_count: 2, leader_count: 1 }
        );
        assert_eq!((status.routers[&4].zone.clone(), status.imbalance(|it| it.replica_count)), (None, 1));
    }
}
