//! Tests the client library's APIs, transports and file transfers against Vesta, Prosody and ejabberd.

mod apis;
mod call;
mod files;
mod manual;
mod peers;
mod programs;
mod server;
mod transports;

use vesta_client::extension::Subscription;
use vesta_tests::{run, within};

use self::server::Server;

async fn next<T>(subscription: &mut Subscription<T>) -> T {
    within(std::any::type_name::<T>(), subscription.next()).await.expect("the client keeps running")
}

async fn check_everything(server: Server) {
    let (romeo, juliet) = server.romeo_and_juliet().await;
    Box::pin(apis::check(&server, &romeo, &juliet)).await;
    Box::pin(files::check(&romeo, &juliet)).await;
    Box::pin(transports::check(&server, &romeo)).await;
}

#[test]
fn works_with_vesta() {
    run(Box::pin(async { check_everything(Server::vesta("").await).await }));
}

#[test]
fn works_with_prosody() {
    run(Box::pin(async { check_everything(Server::peer("prosody").await).await }));
}

#[test]
#[ignore = "needs ejabberd: tests/run --full library"]
fn works_with_ejabberd() {
    run(Box::pin(async { check_everything(Server::peer("ejabberd").await).await }));
}
