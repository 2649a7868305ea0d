//! Tests of TLS from the client's side: the hybrid key exchange group, SNI, ALPN, certificate reload and channel
//! bindings.

use std::path::Path;
use std::time::Duration;

use rustls::{HandshakeKind, NamedGroup};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use vesta_wire::attach::ToRouter;
use vesta_xmpp::sasl::{CredentialQuery, decode_base64, encode_base64};

use super::client::{handshake, stream_header_xml, tls_config};
use super::{Client, Fixture, HOSTS, run};
use crate::config::{HostCertificate, TlsConfig};
use crate::tls::certificates::GENERATED_AT_ONCE_MAX;
use crate::tls::{Certificates, TlsError};

async fn connect(world: &Fixture, host: &str) -> tokio_rustls::client::TlsStream<TcpStream> {
    let tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
    handshake(tcp, tls_config(world), host).await.expect("a handshake")
}

fn load_certificates(certificates: Vec<HostCertificate>, directory: &Path) -> Result<Certificates, TlsError> {
    let config = TlsConfig { certificates, directory: directory.into(), reload_interval: Duration::from_secs(5) };
    Certificates::load(&config, &[HOSTS[0].to_owned()])
}

fn leaf_certificate(stream: &tokio_rustls::client::TlsStream<TcpStream>) -> Vec<u8> {
    stream.get_ref().1.peer_certificates().expect("certificates")[0].to_vec()
}

#[test]
fn the_hybrid_post_quantum_group_is_negotiated() {
    run(async {
        let world = Fixture::start();
        let stream = connect(&world, HOSTS[0]).await;
        let group = stream.get_ref().1.negotiated_key_exchange_group().expect("a group");
        assert_eq!(group.name(), NamedGroup::X25519MLKEM768);
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"xmpp-client"[..]));
    });
}

#[test]
fn sni_selects_the_certificate_and_an_unknown_name_gets_the_default() {
    run(async {
        let world = Fixture::start();
        // The client checks the names itself: a wrong certificate would fail its handshake.
        let capulet = connect(&world, HOSTS[0]).await;
        let montague = connect(&world, HOSTS[1]).await;
        assert_ne!(leaf_certificate(&capulet), leaf_certificate(&montague));
        let tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
        assert!(handshake(tcp, tls_config(&world), "verona.example").await.is_err());
    });
}

/// RFC 8446 §2.2: a session ticket allows resumption, but only at the virtual host that issued it.
#[test]
fn tls_session_resumes_only_at_the_same_virtual_host() {
    run(async {
        let world = Fixture::start();
        let config = tls_config(&world);
        let connect = async |host| {
            let tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
            let mut stream = handshake(tcp, config.clone(), host).await.expect("a handshake");
            stream.write_all(stream_header_xml(host).as_bytes()).await.expect("written");
            // The server sends the ticket before its first response.
            stream.read_u8().await.expect("an answer");
            stream.get_ref().1.handshake_kind().expect("it is done")
        };
        assert_eq!(connect(HOSTS[0]).await, HandshakeKind::Full);
        assert_eq!(connect(HOSTS[0]).await, HandshakeKind::Resumed);
        assert_eq!(connect(HOSTS[1]).await, HandshakeKind::Full);
    });
}

#[test]
fn xep0368_client_without_a_matching_alpn_protocol_is_refused() {
    run(async {
        let world = Fixture::start();
        let mut config = tls_config(&world);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
        let refused = match handshake(tcp, config, HOSTS[0]).await {
            Err(error) => error,
            Ok(stream) => {
                let mut client = Client::from_io(stream);
                assert_eq!(client.read_to_end().await, "");
                return;
            }
        };
        assert!(refused.to_string().contains("NoApplicationProtocol"), "{refused}");
    });
}

#[test]
fn reload_applies_a_new_certificate_and_ignores_an_invalid_one() {
    run(async {
        let world = Fixture::start();
        let path = |name: &str| world.data_dir.path().join(format!("tls/{}.{name}.pem", HOSTS[0]));
        let before = leaf_certificate(&connect(&world, HOSTS[0]).await);

        let good = std::fs::read(path("crt")).expect("a file");
        std::fs::write(path("crt"), "no certificate").expect("written");
        world.manager.reload_certificates();
        std::fs::write(path("crt"), &good).expect("written");
        assert_eq!(leaf_certificate(&connect(&world, HOSTS[0]).await), before);

        let other = tempfile::tempdir().expect("a directory");
        let generated =
            crate::tls::self_signed::ensure_certificate(other.path(), HOSTS[0]).expect("another certificate");
        std::fs::copy(generated.certificate, path("crt")).expect("copied");
        std::fs::copy(generated.key, path("key")).expect("copied");
        world.manager.reload_certificates();
        assert_ne!(leaf_certificate(&connect(&world, HOSTS[0]).await), before);
    });
}

#[test]
fn self_signed_key_has_mode_0600_and_is_generated_once() {
    use std::os::unix::fs::PermissionsExt;
    let data = tempfile::tempdir().expect("a directory");
    let first = crate::tls::self_signed::ensure_certificate(data.path(), "καπουλέτος.example").expect("a certificate");
    let mode = std::fs::metadata(&first.key).expect("the key").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let before = std::fs::read(&first.certificate).expect("the certificate");
    crate::tls::self_signed::ensure_certificate(data.path(), "καπουλέτος.example").expect("the same");
    assert_eq!(std::fs::read(&first.certificate).expect("the certificate"), before);
}

#[test]
fn local_ca_is_name_constrained_to_its_host() {
    use x509_parser::prelude::*;
    let data = tempfile::tempdir().expect("a directory");
    let files = crate::tls::self_signed::ensure_certificate(data.path(), "example.com").expect("a certificate");
    let ca = std::fs::read_to_string(crate::local_ca_file(data.path(), "example.com")).expect("the CA");
    assert!(std::fs::read_to_string(files.certificate).expect("the chain").ends_with(&ca));
    let (_, ca) = parse_x509_pem(ca.as_bytes()).expect("PEM");
    let ca = ca.parse_x509().expect("a certificate");
    let constraints = ca.name_constraints().expect("valid").expect("present");
    let permitted: Vec<_> = constraints.value.permitted_subtrees.iter().flatten().map(|it| &it.base).collect();
    assert_eq!((constraints.critical, permitted), (true, vec![&GeneralName::DNSName("example.com")]));
    assert_eq!(std::fs::read_dir(data.path()).expect("a directory").count(), 3, "the CA's key is not kept");
}

#[test]
fn startup_error_names_the_invalid_key_file() {
    let data = tempfile::tempdir().expect("a directory");
    let generated = crate::tls::self_signed::ensure_certificate(data.path(), HOSTS[0]).expect("a certificate");
    std::fs::write(&generated.key, "no key").expect("written");
    let error = load_certificates(vec![generated.clone()], data.path()).expect_err("a bad key").to_string();
    assert!(error.starts_with(&*generated.key.to_string_lossy()), "{error}");
}

#[test]
fn rfc5929_the_end_point_binding_is_the_hash_of_the_certificate() {
    run(async {
        let world = Fixture::start();
        let stream = connect(&world, HOSTS[0]).await;
        let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA384, &leaf_certificate(&stream));
        let certificates = load_certificates(Vec::new(), &world.data_dir.path().join("tls")).expect("certificates");
        let host = certificates.for_domain("CAPULET.example");
        assert_eq!(host.end_point_binding.as_deref(), Some(digest.as_ref()));
    });
}

/// RFC 5802 with RFC 9266: the proof reaches the router when both ends export the same binding from the connection.
#[test]
fn rfc9266_tls_exporter_binding_matches_on_client_and_server() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let stream = connect(&world, HOSTS[0]).await;
        let connection = stream.get_ref().1;
        let exported = connection.export_keying_material(vec![0; 32], b"EXPORTER-Channel-Binding", Some(b""));
        let mut binding = b"p=tls-exporter,,".to_vec();
        binding.extend_from_slice(&exported.expect("an exporter"));
        let binding = encode_base64(&binding);

        let mut client = Client::from_io(stream);
        client.open_stream(HOSTS[0]).await;
        let first = encode_base64(b"p=tls-exporter,,n=juliet,r=rose");
        client
            .send(&format!(
                "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='SCRAM-SHA-256-PLUS'>{first}</auth>"
            ))
            .await;
        let ToRouter::Ask { request, question: CredentialQuery::Salt { .. }, .. } = router.next_frame().await else {
            panic!("no salt asked for")
        };
        let answer = vesta_xmpp::sasl::CredentialAnswer::Salt { salt: b"salt".to_vec(), iterations: 10_000 };
        router.send(vesta_wire::attach::ToManager::Answered { request, answer, credential_generation: None }).await;
        client.expect("<challenge xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>").await;
        let challenge = client.expect("</challenge>").await;
        let challenge = decode_base64(challenge.trim_end_matches("</challenge>")).expect("base64");
        let nonce = String::from_utf8_lossy(&challenge).split(',').next().expect("a nonce").to_owned();
        let last = encode_base64(format!("c={binding},{nonce},p={}", encode_base64(&[0; 32])).as_bytes());
        client.send(&format!("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{last}</response>")).await;
        // If the binding differed from the server's, the manager would not forward the proof.
        let ToRouter::Ask { question: CredentialQuery::Proof { .. }, .. } = router.next_frame().await else {
            panic!("the binding was refused")
        };
    });
}

#[test]
fn self_signed_certificate_stays_in_memory_if_the_data_directory_is_not_writable() {
    let certificates = load_certificates(Vec::new(), "/proc/no-such-directory".as_ref());
    let certificates = certificates.expect("a temporary certificate");
    certificates.reload_changed();
    assert_eq!(certificates.expiries().len(), 1);
}

#[test]
fn start_with_many_hosts_leaves_some_generated_certificates_to_the_periodic_check() {
    let directory = tempfile::tempdir().expect("a directory");
    let reload_interval = Duration::from_secs(5);
    let config = TlsConfig { certificates: Vec::new(), directory: directory.path().into(), reload_interval };
    let hosts = Vec::from_iter((0..GENERATED_AT_ONCE_MAX + 10).map(|number| format!("tenant{number}.example")));
    let certificates = Certificates::load(&config, &hosts).expect("certificates");
    let served_count = || certificates.served().len();
    assert_eq!(served_count(), 1 + GENERATED_AT_ONCE_MAX);
    certificates.reload_next_changed();
    assert_eq!(served_count(), hosts.len());
}
