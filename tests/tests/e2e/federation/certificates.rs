//! Tests peers with the certificates that OpenSSL creates by default.

use tokio::net::TcpListener;
use vesta_tests::deployment::free_address;
use vesta_tests::process::run_program;

use super::peer::PeerTls;
use super::{FederatedDomain, TestCa};

/// Newer versions of OpenSSL create version 1 only on request.
const CREATE_CERTIFICATES: &str = r#"cd "$0"
    openssl req -x509 -nodes -subj /CN=padua.test -keyout self.key -out self.crt
    openssl req -new -nodes -subj /CN=mantua.test -keyout v1.key -out v1.csr
    if openssl req -help 2>&1 | grep -q x509v1; then sign='req -x509v1 -config /dev/null'; else sign='x509 -req'; fi
    openssl $sign -in v1.csr -CA self.crt -CAkey self.key -out v1.crt"#;

#[tokio::test]
#[ignore = "needs OpenSSL: tests/run --ci"]
async fn version_1_and_self_signed_certificates_work_only_with_dialback_and_their_own_key() {
    let ca = TestCa::new("CA");
    let direct = free_address(None);
    let directory = ca.directory.path();
    run_program("sh", &["-ec", CREATE_CERTIFICATES, directory.to_str().unwrap()]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let route = listener.local_addr().unwrap();
    let settings = format!("direct_tls = ['{direct}']\ndialback_domains = ['mantua.test']\nroutes.test = '{route}'");
    let _verona = FederatedDomain::new("verona.test", &ca).start(&ca, &settings).await;
    for (name, other, cause) in [("v1", "self", "version 1"), ("self", "v1", "self-signed")] {
        for version in rustls::ALL_VERSIONS {
            let certificate = directory.join(format!("{name}.crt"));
            let [tls, wrong_key] =
                [name, other].map(|it| PeerTls::new(&certificate, &directory.join(format!("{it}.key")), version));
            assert!(wrong_key.connect(direct, &ca).await.is_none(), "{name}, {version:?}");

            let (mut peer, _) = tls.connect(direct, &ca).await.expect("a handshake");
            peer.send("<db:result from='mantua.test' to='verona.test'>key</db:result>").await;
            let mut callback = tls.accept(&listener).await;
            let request = callback.read_until("</db:verify>").await;
            let (id, _) = request.rsplit_once(" id='").unwrap().1.split_once('\'').unwrap();
            callback
                .send(format!(
                    "<db:verify from='mantua.test' to='verona.test' id='{id}' type='valid'/></stream:stream>"
                ))
                .await;
            assert!(peer.read_until("</db:result>").await.contains("type='valid'"));

            peer.send("<db:result from='padua.test' to='verona.test'>key</db:result>").await;
            let refusal = peer.read_until("</db:result>").await;
            assert!(refusal.contains("<not-authorized") && refusal.contains(cause), "{refusal}");
        }
    }
}
