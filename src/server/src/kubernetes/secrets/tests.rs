//! Runs the planner against pods that load their Secrets as late as they may.

use serde_json::json;
use vesta_wire::tls::create_ca;

use super::SecretsError;
use super::certificate::{DAY, is_signed_by, validity};
use super::plan::{Planner, RoleSecret};
use super::secret::{CERTIFICATE, Secret, TRUSTED};
use super::spec::InternalTls;

fn values(ca_generation: u64) -> InternalTls {
    let roles = json!({ "session-router": "router", "connection-manager": "manager" });
    let values = json!({ "days": 10, "rotation": 0, "caGeneration": ca_generation, "ca": "ca", "roles": roles, "podSelector": "" });
    serde_json::from_value(values).unwrap()
}

struct Cluster<'a> {
    planner: Planner<'a>,
    /// Every version of a role's Secret that a pod may still use.
    in_use: Vec<Secret>,
}

impl<'a> Cluster<'a> {
    fn install(tls: &'a InternalTls) -> Self {
        let roles = tls.role_secrets().map(|(role, name)| RoleSecret { role, secret: Secret::missing(name) }).collect();
        let planner = Planner { tls, ca: Secret::missing("ca"), roles, replace_ca: true, now: 20_000 * DAY };
        let mut cluster = Self { planner, in_use: Vec::new() };
        assert_eq!(cluster.converge(), 3);
        cluster
    }

    /// A run that is interrupted after its first write. Returns whether there was one.
    fn write_once(&mut self) -> bool {
        let Some(mut step) = self.planner.next_step().unwrap() else { return false };
        if step.needs_confirmation {
            self.in_use = self.planner.roles.iter().map(|role| role.secret.clone()).collect();
        }
        let mut secret = step.writes.remove(0);
        secret.object["metadata"]["resourceVersion"] = "1".into();
        match self.planner.roles.iter_mut().find(|role| role.secret.name == secret.name) {
            Some(role) => {
                self.in_use.push(secret.clone());
                role.secret = secret;
            }
            None => self.planner.ca = secret,
        }
        self.assert_mutual_trust();
        true
    }

    fn assert_mutual_trust(&self) {
        for client in &self.in_use {
            for server in &self.in_use {
                assert!(
                    client.certificates(TRUSTED).iter().any(|ca| is_signed_by(&server.certificates(CERTIFICATE), ca))
                );
            }
        }
    }

    /// Returns the number of writes.
    fn converge(&mut self) -> usize {
        let writes = (0..20).take_while(|_| self.write_once()).count();
        for role in &self.planner.roles {
            assert_eq!(role.secret.certificates(TRUSTED), self.planner.ca.certificates(CERTIFICATE));
        }
        writes
    }
}

#[test]
fn certificates_are_renewed_at_half_their_lifetime_or_on_request() {
    let tls = values(0);
    let rotated = InternalTls { rotation: 1, ..values(0) };
    let mut cluster = Cluster::install(&tls);
    cluster.planner.now += 5 * DAY - 1;
    assert_eq!(cluster.converge(), 0);
    cluster.planner.now += 1;
    assert_eq!(cluster.converge(), 2);
    cluster.planner.tls = &rotated;
    assert_eq!(cluster.converge(), 2);
}

#[test]
fn pods_trust_each_other_if_the_generation_changes_during_a_replacement() {
    let generations = [0, 1, 2].map(values);
    for writes in 1..=7 {
        for next in &generations {
            let mut cluster = Cluster::install(&generations[0]);
            cluster.planner.tls = &generations[1];
            (0..writes).for_each(|_| assert!(cluster.write_once()));
            cluster.planner.tls = next;
            cluster.converge();
            assert_eq!(cluster.planner.generation(), next.ca_generation.max(1));
        }
    }
}

#[test]
fn pods_trust_each_other_if_a_secret_is_lost_or_restored() {
    let tls = values(0);
    let mut cluster = Cluster::install(&tls);
    cluster.planner.roles[0].secret = Secret::missing("manager");
    assert_eq!(cluster.converge(), 1);
    let backup = std::mem::replace(&mut cluster.planner.ca, Secret::missing("ca"));
    assert_eq!(cluster.converge(), 7);
    cluster.planner.ca = backup;
    assert_eq!(cluster.converge(), 6);
}

#[test]
fn ca_with_the_wrong_key_is_refused() {
    let tls = values(0);
    let mut cluster = Cluster::install(&tls);
    cluster.planner.ca.set(CERTIFICATE, &create_ca(validity(DAY, 1)).unwrap().certificate);
    assert!(matches!(cluster.planner.next_step(), Err(SecretsError::UnusableCa(_))));
}
