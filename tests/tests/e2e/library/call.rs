//! Tests a call from headless Chromium to the example `call`. The library turns the browser's SDP into Jingle and back.

use axum::Router;
use axum::response::Html;
use axum::routing::{get, post};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use vesta_client::calls::CallEvent;
use vesta_tests::with_timeout;

use super::programs::start_example;
use super::server::Server;
use crate::fixtures::start_program;

const CALL_PAGE_HTML: &str = r#"<script type="module">
const tell = async (body) => (await fetch("/signal", { method: "POST", body })).text();
try {
  const connection = new RTCPeerConnection();
  connection.addTrack((await navigator.mediaDevices.getUserMedia({ audio: true })).getTracks()[0]);
  const candidate = new Promise((resolve) => (connection.onicecandidate = (event) => event.candidate?.protocol == "udp" && resolve(event.candidate)));
  const offer = await connection.createOffer();
  await connection.setLocalDescription(offer);
  await connection.setRemoteDescription({ type: "answer", sdp: await tell(offer.sdp) });
  await tell((await candidate).candidate);
  setInterval(async () => {
    const reports = [...(await connection.getStats()).values()];
    if (reports.some((it) => it.type == "inbound-rtp" && it.packetsReceived > 50)) await tell("the audio has come back");
  }, 200);
} catch (error) {
  await tell(String(error));
}
</script>"#;

#[tokio::test]
#[ignore = "needs Chromium: tests/run --ci"]
async fn call_example_echoes_audio_back_to_chromium() {
    let server = Server::start_vesta("").await;
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut tasks = JoinSet::new();
    let mut presence = juliet.stanzas(|_| true);
    let mut callee = start_example(&server, "call", &["127.0.0.1"]);
    super::next_item(&mut presence).await;
    let (sender, mut signals) = mpsc::channel(1);
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let signal = move |text: String| async move {
        let (reply, answer) = oneshot::channel::<String>();
        sender.send((text, reply)).await.unwrap();
        answer.await.unwrap_or_default()
    };
    tasks.spawn(
        axum::serve(listener, Router::new().route("/", get(Html(CALL_PAGE_HTML))).route("/signal", post(signal)))
            .into_future(),
    );
    let directory = server.vesta_server().directory();
    let flags = format!(
        "--headless --no-sandbox --disable-gpu --disable-background-networking --disable-component-update --proxy-server=127.0.0.1:9 \
         --use-fake-device-for-media-stream --use-fake-ui-for-media-stream --allow-loopback-in-peer-connection --remote-debugging-port=0 \
         --user-data-dir={} {url}",
        directory.join("chromium").display()
    );
    let mut chromium = start_program(
        "chromium",
        "chromium".as_ref(),
        &Vec::from_iter(flags.split(' ')),
        &directory.join("chromium.log"),
    );

    let (offer, reply) = with_timeout("the offer", signals.recv()).await.unwrap();
    let mut call = with_timeout("the ringing", romeo.ring(&juliet.account, &offer)).await.expect(&offer).unwrap();
    let event = with_timeout("the answer", call.next()).await.unwrap();
    let CallEvent::Answered(answer) = event else { panic!("{event:?}") };
    reply.send(answer).unwrap();
    let candidate = with_timeout("a candidate", signals.recv()).await.unwrap().0;
    assert!(candidate.starts_with("candidate:"), "{candidate}");
    call.add_candidate("0", &candidate).await.unwrap();
    assert_eq!(with_timeout("audio", signals.recv()).await.unwrap().0, "the audio has come back");
    call.hang_up().await.unwrap();
    callee.wait_for_log("the call has ended: success").await;
    chromium.terminate().await;
}
