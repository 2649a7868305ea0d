//! Computes dialback keys (XEP-0185) and component handshakes (XEP-0114), which prove knowledge of a secret on a peer's
//! stream.
//!
//! Routers compute both, so that connection managers need neither secret.

use aws_lc_rs::hmac;
use vesta_engine::StoreError;
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use crate::routing::RouterCore;

/// Returns the handshake (XEP-0114) for a component's queue, or the dialback key for a server's queue. Empty for an
/// unknown component.
pub(super) async fn stream_authentication_key(
    router: &RouterCore,
    queue_jid: &BareJid,
    stream_id: &str,
) -> Result<String, StoreError> {
    // A component's queue has no localpart. A server's queue has the originating domain there.
    let Some(local) = queue_jid.local() else {
        let secret = router.engine().settings().peers.components.get(queue_jid.domain()).cloned();
        let Some(secret) = secret else { return Ok(String::new()) };
        let handshake = Hash::Sha1.compute_digest(&[stream_id.as_bytes(), secret.expose()].concat());
        return Ok(hex::encode(handshake));
    };
    // The store keeps this secret only if the deployment has none yet.
    let mut new_secret = [0; 32];
    aws_lc_rs::rand::fill(&mut new_secret).expect("the process has a source of randomness");
    let secret = router.store.deployment_secret("dialback", new_secret).await?;
    Ok(dialback_key(secret.expose(), queue_jid.domain(), local, stream_id))
}

/// Computes a dialback key (XEP-0185 §2). A domain has no spaces, so the fields cannot be confused (T54).
fn dialback_key(secret: &[u8], receiving: &str, originating: &str, stream_id: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, hex::encode(Hash::Sha256.compute_digest(secret)).as_bytes());
    hex::encode(hmac::sign(&key, format!("{receiving} {originating} {stream_id}").as_bytes()).as_ref())
}

#[cfg(test)]
mod tests {
    #[test]
    fn dialback_key_matches_the_specifications_example() {
        let key = super::dialback_key(b"s3cr3tf0rd14lb4ck", "xmpp.example.com", "example.org", "D60000229F");
        assert_eq!(key, "37c69b1cf07a3f67c04a5ef5902fa5114f2c76fe4a2686482ba5b89323075643");
    }
}
