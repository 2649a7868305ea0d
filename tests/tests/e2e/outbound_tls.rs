//! Tests that each integration names the remedy for a server certificate that Vesta cannot verify.

use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use vesta_tests::deployment::DOMAIN;
use vesta_tests::process::run_program;

use crate::fixtures::{start_server, wait_until};

async fn version_1_acceptor(directory: &Path) -> TlsAcceptor {
    // Newer versions of OpenSSL create version 1 only on request.
    let script = "v1=$(openssl req -help 2>&1 | grep -o -m1 -e -x509v1 || echo -x509)
        openssl req $v1 -config /dev/null -nodes -newkey rsa:2048 -subj /CN=localhost -keyout $0/key -out $0/crt";
    run_program("sh", &["-ec", script, directory.to_str().expect("a plain path")]).await;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let chain = vec![CertificateDer::from_pem_file(directory.join("crt")).expect("a certificate")];
    let key = PrivateKeyDer::from_pem_file(directory.join("key")).expect("a key");
    let identity = CertifiedKey::new(chain, provider.key_provider.load_private_key(key).expect("an RSA key"));
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().expect("TLS");
    Arc::new(builder.with_no_client_auth().with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))).into()
}

#[tokio::test]
#[ignore = "needs OpenSSL: tests/run --ci"]
async fn version_1_certificate_gets_its_remedy() {
    let directory = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let acceptor = version_1_acceptor(directory.path()).await;
    let port = listener.local_addr().unwrap().port();
    let mut mock = JoinSet::new();
    mock.spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            drop(acceptor.accept(socket).await);
        }
    });
    let settings = format!(
        "smtp = {{ host = '127.0.0.1', port = {port}, security = 'tls', from = 'chat@example.com' }}
        redis.url = 'rediss://127.0.0.1:{port}'
        authentication.providers = ['internal', 'ldap', 'oidc']
        authentication.ldap = {{ urls = ['ldaps://127.0.0.1:{port}'], base_dn = 'dc=example' }}
        authentication.oidc = {{ issuer = 'https://127.0.0.1:{port}', client_id = 'vesta' }}
        [[bridges.mqtt]]
        component.domain = 'mqtt.{DOMAIN}'
        url = 'mqtts://127.0.0.1:{port}'
        routes = [{{ subscribe = 'a', chat = ['romeo@{DOMAIN}'] }}]"
    );
    let server = start_server(&settings).await;
    for command in [["ldap", "test", DOMAIN], ["oidc", "test", DOMAIN], ["mail", "test", "a@example.com"]] {
        let output = format!("{:?}", server.endpoints.run_ctl(&command, "").await);
        assert!(output.contains("Reissue it"), "{command:?}: {output}");
    }
    for source in ["vesta_bridges", "vesta_connection_manager"] {
        let has_remedy = |line: &str| line.contains(source) && line.contains("Reissue it");
        wait_until(source, async || server.process.read_log().lines().any(has_remedy)).await;
    }
}
