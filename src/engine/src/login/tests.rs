use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Secret};

use super::{Authenticator, Outcome, Policy, Provider};

#[derive(Debug)]
struct Fixed(Outcome);

#[async_trait]
impl Authenticator for Fixed {
    fn name(&self) -> &'static str {
        "fixed"
    }

    async fn check_password(&self, _: &BareJid, _: &Secret) -> Outcome {
        self.0.clone()
    }
}

fn decide(external: Outcome, internal: Outcome, password: &str) -> String {
    let policy = Policy {
        providers: vec![Provider::External(Arc::new(Fixed(external))), Provider::Internal],
        ..Policy::default()
    };
    let (account, password) = (BareJid::parse("ann@example.com").expect("a JID"), Secret::from(password));
    let decision = std::pin::pin!(policy.check_password(&account, &password, internal));
    format!("{:?}", decision.poll(&mut std::task::Context::from_waker(std::task::Waker::noop())))
}

#[test]
fn the_first_provider_that_knows_the_user_decides() {
    use Outcome::{Accepted, Rejected, Unavailable, Unknown};
    for (external, internal, expected) in [
        (Rejected, Accepted(None), "Rejected"),
        (Unknown, Accepted(None), "Accepted(None)"),
        (Unknown, Unknown, "Rejected"),
        (Unavailable, Accepted(None), "Accepted(None)"),
        (Unavailable, Rejected, "Unavailable"),
        (Unavailable, Unknown, "Unavailable"),
    ] {
        assert_eq!(decide(external, internal, "secret"), format!("Ready({expected})"));
    }
    assert_eq!(decide(Accepted(None), Unknown, ""), "Ready(Rejected)");
}
