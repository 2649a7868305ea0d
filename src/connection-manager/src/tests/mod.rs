//! Black-box tests of the connection manager, with real loopback sockets on one side and scripted routers on the other.
//!
//! [`Fixture`] starts a manager. [`Router`] exchanges raw frames at the router's end of a link, and [`Client`]
//! exchanges raw XML. No test sleeps: each step waits for an expected output.

mod client;
mod drain;
mod hostile;
mod login;
mod login_throttle;
mod registration;
mod resumption;
mod router;
mod sessions;
mod stream_management;
mod tls;
mod whitespace;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Config, LimitsConfig};
use crate::manager::handle::{ConnectionManager, Handle};
use crate::metrics::{LimitLabel, LimitLabelSet, Metrics};
use client::{Client, PlaintextClient};
use router::{Dialer, Router};

/// The virtual hosts of the tests; the first is the default one.
const HOSTS: [&str; 2] = ["capulet.example", "montague.example"];

/// A connection manager, its metrics, and the routers that it dials.
struct Fixture {
    manager: Handle,
    metrics: Metrics,
    dialer: Arc<Dialer>,
    data_dir: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Self {
        Self::start_with(|_| ())
    }

    fn start_with_limits(change: impl FnOnce(&mut LimitsConfig)) -> Self {
        Self::start_with(|config| change(&mut config.limits))
    }

    fn start_with(change: impl FnOnce(&mut Config)) -> Self {
        let data_dir = tempfile::tempdir().expect("a directory");
        let mut config = Config::new(HOSTS.map(str::to_owned).to_vec(), data_dir.path().join("tls"));
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        config.starttls_addresses = vec![loopback];
        config.direct_tls_addresses = vec![loopback];
        config.router_addresses = vec!["verona".into()];
        change(&mut config);
        let dialer = Arc::new(Dialer::default());
        let metrics = Metrics::default();
        let manager = ConnectionManager::start(config, dialer.clone(), None, metrics.clone()).expect("a manager");
        Self { manager, metrics, dialer, data_dir }
    }

    async fn with_router() -> (Self, Router) {
        let world = Self::start();
        let router = world.connect_router().await;
        (world, router)
    }

    async fn with_juliet() -> (Self, Router, Client) {
        let (world, mut router) = Self::with_router().await;
        let juliet = world.connect_juliet(&mut router).await;
        (world, router, juliet)
    }

    /// Connects the router `verona`, which welcomes the manager and leads every shard in term 1.
    async fn connect_router(&self) -> Router {
        let mut router = self.dialer.accept("verona").await;
        router.send_welcome(1, &["verona"]).await;
        self.manager.wait_until_ready().await;
        router
    }

    fn starttls_address(&self) -> SocketAddr {
        self.manager.addresses().starttls[0]
    }

    fn direct_tls_address(&self) -> SocketAddr {
        self.manager.addresses().direct_tls[0]
    }

    fn limit_hits(&self, limit: LimitLabel) -> u64 {
        self.metrics.limit_hits.get_or_create(&LimitLabelSet { limit }).get()
    }

    async fn open_tls_stream(&self) -> Client {
        let mut client = Client::connect_direct_tls(self, HOSTS[0]).await;
        client.open_stream(HOSTS[0]).await;
        client
    }

    async fn open_plaintext_stream(&self) -> PlaintextClient {
        let mut client = PlaintextClient::connect(self.starttls_address()).await;
        client.open_stream(HOSTS[0]).await;
        client
    }

    /// Logs Juliet in and returns her client, bound as session 7 with the resource `balcony`.
    async fn connect_juliet(&self, router: &mut Router) -> Client {
        self.bound_client(router, 7, "balcony").await
    }

    async fn bound_client(&self, router: &mut Router, number: u64, resource: &str) -> Client {
        let mut client = Client::connect_direct_tls(self, HOSTS[0]).await;
        tokio::join!(client.log_in(resource), router.answer_login(number));
        client
    }
}

/// Runs a test with a 60-second timeout.
fn run(test: impl Future<Output = ()>) {
    run_with_workers(2, test);
}

fn run_with_workers(count: usize, test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(count).enable_all().build();
    runtime.expect("a runtime").block_on(async {
        tokio::time::timeout(Duration::from_secs(60), test).await.expect("the test hangs");
    });
}
