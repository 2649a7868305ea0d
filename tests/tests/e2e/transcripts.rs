//! Runs every transcript against every kind of deployment.

use std::panic::AssertUnwindSafe;

use vesta_tests::deployment::{Cluster, Endpoints, Options, SingleServer};
use vesta_tests::transcript::{Transcript, load_all, run_transcript};

#[tokio::test]
async fn transcripts_pass_on_one_process() {
    let transcripts = selected_transcripts();
    let single = SingleServer::start_with(&options_with_hosts(&transcripts)).await;
    run_transcripts(&transcripts, &single.endpoints).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --ci"]
async fn transcripts_pass_on_a_cluster() {
    let transcripts = selected_transcripts();
    let cluster = Cluster::start_with(&options_with_hosts(&transcripts)).await;
    run_transcripts(&transcripts, &cluster.endpoints).await;
}

/// All transcripts, or those whose name contains the value of `VESTA_TRANSCRIPT`.
fn selected_transcripts() -> Vec<Transcript> {
    let part = std::env::var("VESTA_TRANSCRIPT").unwrap_or_default();
    let mut transcripts = load_all();
    transcripts.retain(|transcript| transcript.name.contains(&part));
    assert!(!transcripts.is_empty(), "no transcript's name contains {part:?}");
    transcripts
}

fn options_with_hosts(transcripts: &[Transcript]) -> Options {
    Options::with_hosts(transcripts.iter().map(|transcript| transcript.host.clone()))
}

/// Runs the transcripts one after the other, and continues after a failure.
async fn run_transcripts(transcripts: &[Transcript], access: &Endpoints) {
    let mut failed = Vec::new();
    for transcript in transcripts {
        let mut future = std::pin::pin!(run_transcript(transcript, access));
        let outcome = std::future::poll_fn(|context| {
            std::panic::catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)))
                .map_or_else(|_| std::task::Poll::Ready(false), |polled| polled.map(|_| true))
        });
        if !outcome.await {
            failed.push(format!("{}: {}", transcript.name, transcript.title));
        }
    }
    assert!(failed.is_empty(), "{} of {} transcripts failed:\n{}", failed.len(), transcripts.len(), failed.join("\n"));
}
