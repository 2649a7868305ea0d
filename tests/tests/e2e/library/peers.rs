//! Tests file transfer to and from slixmpp and Smack. Each peer sends back the file that it has received.

use std::path::Path;

use vesta_client::files::{Options, Protocol};
use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_tests::process::{Process, ProcessOptions, run_program};
use vesta_tests::{run, within};

use super::files::{generate_file_content, options, outgoing_file};
use super::next;
use super::server::Server;

async fn check_file_round_trip(program: &Path, arguments: &[&str]) {
    let server = Server::vesta("").await;
    let ((romeo, _), bytes, port) =
        (server.romeo_and_juliet().await, generate_file_content(150_001), server.starttls.port().to_string());
    let mut offers = romeo.file_offers();
    for method in ["socks5", "in-band"] {
        let (jid, log) =
            (format!("juliet@{DOMAIN}/{method}"), server.single().directory().join(format!("{method}.log")));
        let arguments = [arguments, &[&port, &jid, PASSWORD, method]].concat();
        let (mut peer, mut returned) =
            (Process::start_program("the peer", program, &arguments, &log, &ProcessOptions::default()), Vec::new());
        peer.wait_for_log("ready").await;
        let (to, options) =
            (vesta_xmpp::Jid::parse(&jid).expect("a JID"), options(Protocol::StreamInitiation, method == "in-band"));
        within("the file", romeo.send_file(to, outgoing_file("rose.bin", &bytes), &options))
            .await
            .expect("the peer takes the file");
        let offer = next(&mut offers).await;
        assert_eq!((offer.file.name.as_str(), offer.file.size), ("rose.bin", 150_001));
        within("the file", offer.accept(&mut returned, &Options::default())).await.expect("the file comes back");
        assert!(returned == bytes);
        // Both directions of the first round, and none of the second, have used the proxy.
        let metrics = vesta_tests::http::get(server.single().http, "/metrics").await.expect("metrics").1;
        assert!(metrics.lines().any(|it| it.contains("\"activated\"") && it.ends_with(" 2")), "{method}");
    }
}

#[test]
fn files_go_to_and_from_slixmpp() {
    run(Box::pin(async {
        check_file_round_trip(
            &crate::slixmpp::python().await,
            &[concat!(env!("CARGO_MANIFEST_DIR"), "/slixmpp/files.py")],
        )
        .await
    }));
}

#[test]
#[ignore = "needs Java and Maven: tests/run --full library"]
fn files_go_to_and_from_smack() {
    run(Box::pin(async {
        let classpath = run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/interop/classpath"), &[]).await;
        check_file_round_trip("java".as_ref(), &["-classpath", classpath.trim(), "interop.FileEcho"]).await;
    }));
}
