//! Tests the client library's APIs, transports and file transfers against Vesta, Prosody and ejabberd.

mod apis;
mod call;
mod files;
mod manual;
mod omemo;
mod peers;
mod programs;
mod server;
mod social;
mod transports;
mod unattended;

use vesta_client::extension::Subscription;
use vesta_tests::with_timeout;

use self::server::Server;

async fn next_item<T>(subscription: &mut Subscription<T>) -> T {
    with_timeout(std::any::type_name::<T>(), subscription.next()).await.expect("the client keeps running")
}

async fn check_all_client_features(server: Server) {
    let (romeo, juliet) = server.log_in_romeo_and_juliet().await;
    Box::pin(apis::check_client_apis(&server, &romeo, &juliet)).await;
    Box::pin(social::check_social_features(&server)).await;
    Box::pin(files::check_file_transfers(&romeo, &juliet)).await;
    Box::pin(transports::check_transports(&server, &romeo)).await;
}

#[tokio::test]
async fn works_with_vesta() {
    Box::pin(async { check_all_client_features(Server::start_vesta("").await).await }).await;
}

#[tokio::test]
#[ignore = "slow; needs Prosody, OpenSSL: tests/run --full extended"]
async fn works_with_prosody() {
    Box::pin(async { check_all_client_features(Server::start_third_party("prosody").await).await }).await;
}

#[tokio::test]
#[ignore = "needs OpenSSL, ejabberd: tests/run --full library"]
async fn works_with_ejabberd() {
    Box::pin(async { check_all_client_features(Server::start_third_party("ejabberd").await).await }).await;
}
