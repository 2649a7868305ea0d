//! Tests file transfer to and from slixmpp and Smack. Each peer sends back the file that it has received.

use std::path::Path;

use vesta_client::files::{Options, Protocol};
use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_tests::process::run_program;
use vesta_tests::with_timeout;

use super::files::{generate_file_content, outgoing_file, transfer_options};
use super::next_item;
use super::server::Server;
use crate::fixtures::start_program;

async fn check_file_round_trip(program: &Path, arguments: &[&str]) {
    let server = Server::start_vesta("").await;
    let (romeo, _) = server.log_in_romeo_and_juliet().await;
    let bytes = generate_file_content(150_001);
    let port = server.starttls_address.port().to_string();
    let mut offers = romeo.file_offers();
    for method in ["socks5", "in-band"] {
        let jid = format!("juliet@{DOMAIN}/{method}");
        let log = server.vesta_server().directory().join(format!("{method}.log"));
        let arguments = [arguments, &[&port, &jid, PASSWORD, method]].concat();
        let mut peer = start_program("the peer", program, &arguments, &log);
        let mut returned = Vec::new();
        peer.wait_for_log("ready").await;
        let to = vesta_xmpp::Jid::parse(&jid).expect("a JID");
        let options = transfer_options(Protocol::StreamInitiation, method == "in-band");
        with_timeout("the file", romeo.send_file(to, outgoing_file("rose.bin", &bytes), &options))
            .await
            .expect("the peer takes the file");
        let offer = next_item(&mut offers).await;
        assert_eq!((offer.file.name.as_str(), offer.file.size), ("rose.bin", 150_001));
        with_timeout("the file", offer.accept(&mut returned, &Options::default())).await.expect("the file comes back");
        assert!(returned == bytes);
        // The two SOCKS5 transfers, one in each direction, have used the proxy. The in-band transfers must not add to
        // that count.
        let metrics = vesta_tests::http::get(server.vesta_server().http_address, "/metrics").await.expect("metrics").1;
        assert!(metrics.lines().any(|it| it.contains("\"activated\"") && it.ends_with(" 2")), "{method}");
    }
}

#[tokio::test]
#[ignore = "needs slixmpp: tests/run --ci"]
async fn files_are_exchanged_with_slixmpp() {
    check_file_round_trip(
        &crate::slixmpp::python_path().await,
        &[concat!(env!("CARGO_MANIFEST_DIR"), "/support/clients/slixmpp/files.py")],
    )
    .await
}

#[tokio::test]
#[ignore = "needs Java: tests/run --full library"]
async fn files_are_exchanged_with_smack() {
    let classpath = run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/suites/interop/classpath"), &[]).await;
    check_file_round_trip("java".as_ref(), &["-classpath", classpath.trim(), "interop.FileEcho"]).await;
}
