//! Tests file transfer between two clients of the library, and the server's SOCKS5 proxy.

use std::io::Cursor;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::AsyncWriteExt;
use vesta_client::files::{Options, OutgoingFile, Protocol, TransferError};
use vesta_client::xmpp::{Element, bytestreams};
use vesta_tests::deployment::{self, Cluster, DOMAIN, SingleServer, free_address};
use vesta_tests::with_timeout;

use super::next_item;
use super::server::{RAISED_LIMIT_SETTINGS, Server, User};
use crate::bridges::launch_system_program;
use crate::fixtures::write_file;

pub fn generate_file_content(size: usize) -> Vec<u8> {
    (0..size).map(|at| (at % 251) as u8).collect()
}

pub fn outgoing_file(name: &str, bytes: &[u8]) -> OutgoingFile {
    OutgoingFile::new(name, bytes.len() as u64, Cursor::new(bytes.to_vec()))
}

pub fn transfer_options(protocol: Protocol, in_band_only: bool) -> Options {
    let mut options = Options::default();
    options.protocol = Some(protocol);
    options.in_band_only = in_band_only;
    options
}

/// Sends a file, and returns whether the transfer was in-band, which the size of the first chunk reveals.
async fn transfer_file(from: &User, to: &User, bytes: &[u8], sending: Options, receiving: &Options) -> bool {
    let mut offers = to.file_offers();
    let directory = tempfile::tempdir().expect("a directory");
    let first = Arc::new(AtomicU64::new(0));
    let source = directory.path().join("résumé <1>.bin");
    let seen = first.clone();
    std::fs::write(&source, bytes).expect("a writable directory");
    let sending =
        sending.on_progress(move |bytes| _ = seen.compare_exchange(0, bytes, Ordering::Relaxed, Ordering::Relaxed));
    let mut file = OutgoingFile::open(&source).await.expect("the file");
    file.info.name.insert_str(0, "../");
    let receive = async { next_item(&mut offers).await.save_in(directory.path(), receiving).await };
    let (sent, saved) = with_timeout(
        "a transfer",
        Box::pin(async { tokio::join!(from.send_file(to.jid.clone(), file, &sending), receive) }),
    )
    .await;
    assert_eq!((sent.expect("sent"), saved.expect("received")), ((), directory.path().join("résumé _1_.bin")));
    assert!(std::fs::read(directory.path().join("résumé _1_.bin")).expect("the file") == bytes);
    first.load(Ordering::Relaxed) == 4096
}

pub async fn check_file_transfers(romeo: &User, juliet: &User) {
    let bytes = generate_file_content(150_001);
    let plain = Options::default();
    for protocol in [Protocol::Jingle, Protocol::StreamInitiation] {
        let mut direct = transfer_options(protocol, false);
        direct.direct_address = Some(Ipv4Addr::LOCALHOST.into());
        assert!(
            !transfer_file(romeo, juliet, &bytes, transfer_options(protocol, false), &plain).await,
            "{protocol:?} by proxy"
        );
        assert!(!transfer_file(romeo, juliet, &bytes, direct, &plain).await);
        assert!(transfer_file(romeo, juliet, &bytes, transfer_options(protocol, true), &plain).await);
        assert!(
            transfer_file(romeo, juliet, &bytes, transfer_options(protocol, false), &transfer_options(protocol, true))
                .await,
            "{protocol:?} falls back"
        );
        transfer_file(romeo, juliet, &[], transfer_options(protocol, false), &plain).await;
        Box::pin(check_transfer_failures(romeo, juliet, &transfer_options(protocol, false))).await;
    }
    let url = romeo.upload(outgoing_file("a b.bin", &bytes), &plain).await.expect("the upload");
    let mut downloaded = Vec::new();
    juliet.download(&url, 150_001, &mut downloaded, &plain).await.expect("the download");
    assert!(downloaded == bytes && juliet.download(&url, 150_000, Vec::new(), &plain).await.is_err());
}

/// Checks that declined, corrupt and cancelled transfers fail and leave no file behind.
async fn check_transfer_failures(romeo: &User, juliet: &User, options: &Options) {
    let mut offers = juliet.file_offers();
    let directory = tempfile::tempdir().expect("a directory");
    let send = |file| romeo.send_file(juliet.jid.clone(), file, options);
    let (sent, ()) = tokio::join!(send(outgoing_file("a", b"a")), async { drop(next_item(&mut offers).await) });
    assert!(matches!(sent, Err(TransferError::Declined)), "{sent:?}");
    let mut corrupt = outgoing_file("a", b"a");
    corrupt.info.hashes = vec![("sha-256".into(), vec![0; 32]), ("md5".into(), vec![0; 16])];
    let (_, saved) =
        tokio::join!(send(corrupt), async { next_item(&mut offers).await.save_in(directory.path(), options).await });
    assert!(matches!(saved, Err(TransferError::Corrupt("hash"))), "{saved:?}");
    let (mut writer, reader) = tokio::io::duplex(1024);
    let cancel = async {
        tokio::select! {
            sent = send(OutgoingFile::new("a", 1 << 30, reader)) => panic!("{sent:?}"),
            written = writer.write_all(&[0; 200_000]) => written.expect("the pipe"),
        }
    };
    let ((), saved) = tokio::join!(cancel, async {
        with_timeout("the cancellation", next_item(&mut offers).await.save_in(directory.path(), options)).await
    });
    assert!(saved.is_err() && directory.path().read_dir().expect("a directory").next().is_none());
}

#[tokio::test]
async fn the_proxy_is_off_by_default_and_files_then_go_in_band() {
    let single = SingleServer::start().await;
    single.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let online = || User::new_online(single.endpoints.client_config(&format!("romeo@{DOMAIN}"), 0));
    let phone = online().await;
    let laptop = online().await;
    assert!(phone.find_services(bytestreams::NAMESPACE).await.unwrap().is_empty());
    assert!(
        transfer_file(&phone, &laptop, &generate_file_content(10_000), Options::default(), &Options::default()).await
    );
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, HAProxy: tests/run --full extended"]
async fn the_proxy_works_across_connection_managers() {
    let [public, first, second] = [(); 3].map(|()| free_address(None));
    let mut settings = deployment::Options::with_overrides(&format!(
        "{RAISED_LIMIT_SETTINGS}proxy = {{ enabled = true, public_host = '127.0.0.1', public_port = {} }}",
        public.port()
    ));
    settings.node_overrides = [("manager-0", first), ("manager-1", second)]
        .map(|(name, at)| (name.into(), format!("proxy.listen = ['{at}']")))
        .into();
    let cluster = Cluster::start_with(&settings).await;
    // The sender and the recipient of a SOCKS5 bytestream connect one after the other, so round-robin sends them to
    // different connection managers.
    let balancer = format!(
        "listen proxy\n bind {public}\n timeout client 1m\n timeout server 1m\n timeout connect 5s\n balance roundrobin\n server a {first}\n server b {second}\n"
    );
    let _haproxy = launch_system_program(
        "haproxy",
        &["-db", "-f", &write_file(cluster.directory(), "haproxy.cfg", &balancer)],
        cluster.directory(),
        public,
    )
    .await;
    cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    let online = |manager| User::new_online(cluster.endpoints.client_config(&format!("romeo@{DOMAIN}"), manager));
    let phone = online(0).await;
    let laptop = online(1).await;
    for protocol in [Protocol::Jingle, Protocol::StreamInitiation] {
        assert!(
            !transfer_file(
                &phone,
                &laptop,
                &generate_file_content(5_000_000),
                transfer_options(protocol, false),
                &Options::default()
            )
            .await
        );
    }
    let activate = Element::new(bytestreams::NAMESPACE, "activate").with_text(laptop.jid.as_str());
    let query = Element::new(bytestreams::NAMESPACE, "query").with("sid", "unknown").with_child(activate);
    let proxy = phone.find_services(bytestreams::NAMESPACE).await.unwrap().remove(0).0;
    assert!(matches!(phone.set(Some(proxy), &query).await, Err(vesta_client::Error::Refused(_))));
}

#[tokio::test]
async fn upload_has_the_media_type_of_its_name() {
    let server = Server::start_vesta("").await;
    let (romeo, _) = server.log_in_romeo_and_juliet().await;
    let url = romeo.upload(outgoing_file("Rose.PNG", b"a"), &Options::default()).await.unwrap();
    assert_eq!(reqwest::get(url).await.unwrap().headers()["content-type"], "image/png");
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn sender_stops_waiting_for_a_recipient_that_has_left() {
    let server = Server::start_vesta("").await;
    let (romeo, _) = server.log_in_romeo_and_juliet().await;
    for protocol in [Protocol::Jingle, Protocol::StreamInitiation] {
        let juliet = User::new_online(server.config("juliet")).await;
        let mut offers = juliet.file_offers();
        let leave = async {
            let unanswered = next_item(&mut offers).await;
            juliet.close().await;
            unanswered
        };
        let options = transfer_options(protocol, false);
        let send = romeo.send_file(juliet.jid.clone(), outgoing_file("a", b"a"), &options);
        let (sent, _offer) = with_timeout("the end of the offer", Box::pin(async { tokio::join!(send, leave) })).await;
        assert!(matches!(sent, Err(TransferError::Ended(_))), "{sent:?}");
    }
}
