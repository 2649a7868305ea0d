//! Readiness: a list of named checks. All but the optional ones must pass.
//!
//! Liveness has no checks and means only that the process responds, because a restart fixes neither a lost quorum nor a
//! database outage.

use std::fmt::Write;
use std::sync::Arc;

use parking_lot::RwLock;

/// A readiness check. Returns the reason if it fails. It runs on every request, so it must be fast.
pub type Check = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// A node's readiness checks. Clones share the same list.
#[derive(Clone, Default)]
pub struct Health {
    checks: Arc<RwLock<Vec<NamedCheck>>>,
}

struct NamedCheck {
    name: &'static str,
    check: Check,
    is_optional: bool,
}

impl Health {
    /// Adds a check, or replaces the one with this name.
    pub fn set(&self, name: &'static str, check: impl Fn() -> Option<String> + Send + Sync + 'static) {
        self.insert(NamedCheck { name, check: Arc::new(check), is_optional: false });
    }

    /// Adds a check whose failure is reported, but leaves the node ready.
    pub fn set_optional(&self, name: &'static str, check: impl Fn() -> Option<String> + Send + Sync + 'static) {
        self.insert(NamedCheck { name, check: Arc::new(check), is_optional: true });
    }

    /// From now on, a failure of this check leaves the node ready.
    pub fn make_optional(&self, name: &str) {
        let mut checks = self.checks.write();
        for check in checks.iter_mut().filter(|check| check.name == name) {
            check.is_optional = true;
        }
    }

    fn insert(&self, check: NamedCheck) {
        let mut checks = self.checks.write();
        checks.retain(|other| other.name != check.name);
        checks.push(check);
    }

    /// Whether all checks but the optional ones pass.
    pub fn is_ready(&self) -> bool {
        let (is_ready, _) = self.report(&[]);
        is_ready
    }

    /// Whether all checks but the optional and `excluded` ones pass, and a report with one line per check.
    pub fn report(&self, excluded: &[&str]) -> (bool, String) {
        self.report_requiring(&[], excluded)
    }

    /// Like [`Self::report`], but the optional checks in `required` must pass too.
    pub(crate) fn report_requiring(&self, required: &[&str], excluded: &[&str]) -> (bool, String) {
        let mut text = String::new();
        let mut ready = true;
        for NamedCheck { name, check, is_optional } in self.checks.read().iter() {
            let failure = check();
            if excluded.contains(name) {
                let _ = writeln!(text, "[excluded] {name}");
                continue;
            }
            let must_pass = !*is_optional || required.contains(name);
            let _ = match failure {
                None => writeln!(text, "[ok] {name}"),
                Some(reason) if must_pass => {
                    ready = false;
                    writeln!(text, "[not yet] {name}: {reason}")
                }
                Some(reason) => writeln!(text, "[failing] {name}: {reason}"),
            };
        }
        let _ = writeln!(text, "{}", if ready { "ready" } else { "not ready" });
        (ready, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_ready_when_every_check_passes_or_is_excluded() {
        let health = Health::default();
        assert_eq!(health.report(&[]), (true, "ready\n".into()));
        health.set("listeners", || None);
        health.set("database", || Some("timed out".into()));
        assert_eq!(health.report(&[]), (false, "[ok] listeners\n[not yet] database: timed out\nnot ready\n".into()));
        assert_eq!(health.report(&["database"]), (true, "[ok] listeners\n[excluded] database\nready\n".into()));
        health.make_optional("database");
        assert_eq!(health.report(&[]), (true, "[ok] listeners\n[failing] database: timed out\nready\n".into()));
        health.set("database", || None);
        assert!(health.report(&[]).0);
    }
}
