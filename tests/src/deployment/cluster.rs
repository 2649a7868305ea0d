//! A cluster: two connection managers and three session routers on PostgreSQL, with mutual TLS between them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use tempfile::TempDir;
use tokio::sync::{Semaphore, SemaphorePermit};
use toml::{Table, Value};

use super::ports::free_address;
use super::{Certificate, Endpoints, Options, Status, settings};
use crate::network::{Host, Network};
use crate::process::{Process, ProcessOptions, run_vesta};
use crate::{http, poll_until, postgres};

/// The initial and the maximum number of connection managers.
const INITIAL_MANAGERS: usize = 2;
const MANAGERS_MAX: usize = 6;
/// The number of session routers: the minimum that tolerates one failure.
const INITIAL_ROUTERS: usize = 3;
/// The port that routers listen on when each has its own host.
pub const INTERNAL_PORT: u16 = 5280;
/// The number of shards. It is below the default, because a debug build is slow to elect leaders for many Raft groups.
pub const SHARD_COUNT: i64 = 8;

/// A running test cluster, with one process per node.
pub struct Cluster {
    /// Connection managers, in the order of [`Endpoints::starttls_addresses`].
    pub managers: Vec<Node>,
    /// Session routers.
    pub routers: Vec<Node>,
    /// The addresses and certificate for clients and administrators.
    pub endpoints: Endpoints,
    /// The nodes' certificates.
    pub certificates: NodeCertificates,
    factory: NodeFactory,
    directory: TempDir,
    /// The permit that limits concurrent test clusters. It is released when the cluster is dropped.
    _permit: Option<SemaphorePermit<'static>>,
}

/// Limits the number of concurrent clusters. Each has five processes, whose heartbeats must not be delayed.
static CLUSTER_PERMITS: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((cores / 2).max(2))
});

/// Waits for a permit to run another cluster. Dropping the permit releases it.
pub(crate) async fn acquire_cluster_permit() -> SemaphorePermit<'static> {
    CLUSTER_PERMITS.acquire().await.expect("the semaphore is never closed")
}

/// A node of a cluster.
pub struct Node {
    /// The node's name, as in its certificate.
    pub name: String,
    /// The node's process.
    pub process: Process,
    /// The address of the health and metrics endpoints.
    pub http_address: SocketAddr,
    /// The address for connections from other nodes. Only session routers have one.
    pub internal_address: Option<SocketAddr>,
    /// The node's network host, environment and binary. A change takes effect at its next start.
    pub process_options: ProcessOptions,
    role: &'static str,
    directory: PathBuf,
}

/// The cluster's CA and the node certificates that it has issued.
#[derive(Clone)]
pub struct NodeCertificates(PathBuf);

impl Cluster {
    /// Starts a cluster on its own database and waits until it is ready.
    pub async fn start() -> Self {
        Self::start_with(&Options::default()).await
    }

    /// As [`Cluster::start`], with options.
    pub async fn start_with(options: &Options) -> Self {
        Self::start_on_database(options, &postgres::create_database().await).await
    }

    /// Starts a cluster on `database`.
    ///
    /// # Panics
    /// The cluster does not become ready.
    pub async fn start_on_database(options: &Options, database: &str) -> Self {
        Self::start_with_routers(INITIAL_ROUTERS, options, database).await
    }

    /// Starts a cluster with `routers` routers.
    ///
    /// # Panics
    /// The cluster does not become ready.
    pub async fn start_with_routers(routers: usize, options: &Options, database: &str) -> Self {
        Self::start_with_process_options(routers, options, database, |_| ProcessOptions::default()).await
    }

    /// Starts a cluster on `database`, with each node on its own host, named after the node.
    ///
    /// # Panics
    /// The cluster does not become ready.
    pub async fn start_on_network(network: &mut Network, options: &Options, database: &str) -> Self {
        let process_options =
            |name: &str| ProcessOptions { host: Some(network.add_host(name)), ..ProcessOptions::default() };
        Self::start_with_process_options(INITIAL_ROUTERS, options, database, process_options).await
    }

    /// Starts a cluster with `routers` routers on `database`. `process_options` gives each node's host, environment and
    /// binary, by node name.
    ///
    /// # Panics
    /// The cluster does not become ready.
    pub async fn start_with_process_options(
        routers: usize,
        options: &Options,
        database: &str,
        mut process_options: impl FnMut(&str) -> ProcessOptions,
    ) -> Self {
        let permit = if options.shares_cluster_permit { None } else { Some(acquire_cluster_permit().await) };
        let mut directory = tempfile::Builder::new().prefix("vesta-e2e").tempdir().expect("a directory");
        if std::env::var_os("VESTA_TEST_KEEP").is_some() {
            directory.disable_cleanup(true);
            println!("{} is kept", directory.path().display());
        }
        let certificate = Certificate::generate(directory.path());
        let certificates = NodeCertificates::generate(directory.path()).await;
        let router_options: Vec<_> = (0..routers).map(|number| process_options(&router_name(number))).collect();
        let mut factory = NodeFactory {
            options: options.clone(),
            database: database.to_owned(),
            certificate: certificate.clone(),
            certificates: certificates.clone(),
            join_addresses: router_options
                .iter()
                .map(|process_options| internal_address(process_options.host.as_ref()))
                .collect(),
            client_addresses: Vec::new(),
            directory: directory.path().to_owned(),
        };
        let mut routers = Vec::new();
        for (number, process_options) in router_options.into_iter().enumerate() {
            routers.push(factory.start_router(number, factory.join_addresses[number], process_options).await);
        }
        let mut managers = Vec::new();
        for number in 0..MANAGERS_MAX {
            let process_options = if number < INITIAL_MANAGERS {
                process_options(&manager_name(number))
            } else {
                ProcessOptions::default()
            };
            factory
                .client_addresses
                .push((free_address(process_options.host.as_ref()), free_address(process_options.host.as_ref())));
            if number < INITIAL_MANAGERS {
                managers.push(factory.start_manager(number, process_options).await);
            }
        }
        let (starttls_addresses, direct_tls_addresses) =
            factory.client_addresses[..INITIAL_MANAGERS].iter().copied().unzip();
        let admin_data_directory = routers[0].data_directory();
        let endpoints = Endpoints { starttls_addresses, direct_tls_addresses, certificate, admin_data_directory };
        let mut cluster = Self { managers, routers, endpoints, certificates, factory, directory, _permit: permit };
        cluster.wait_until_ready().await;
        cluster.wait_for_stable_placement().await;
        cluster
    }

    /// Starts another router, which joins through the initial routers. Use [`Node::wait_until_ready`] to wait for it.
    pub async fn add_router(&mut self) {
        let router = self.factory.start_router(self.routers.len(), free_address(None), ProcessOptions::default()).await;
        self.routers.push(router);
    }

    /// Starts another connection manager at the next address of [`Cluster::endpoints_with_future_managers`]. Use
    /// [`Node::wait_until_ready`] to wait for it.
    pub async fn add_manager(&mut self) {
        let number = self.managers.len();
        self.managers.push(self.factory.start_manager(number, ProcessOptions::default()).await);
        let (starttls, direct_tls) = self.factory.client_addresses[number];
        self.endpoints.starttls_addresses.push(starttls);
        self.endpoints.direct_tls_addresses.push(direct_tls);
    }

    /// Client settings that also list the connection managers not yet started, for clients that must know all addresses
    /// in advance.
    pub fn endpoints_with_future_managers(&self) -> Endpoints {
        let (starttls_addresses, direct_tls_addresses) = self.factory.client_addresses.iter().copied().unzip();
        Endpoints { starttls_addresses, direct_tls_addresses, ..self.endpoints.clone() }
    }

    /// Restarts a stopped router at a new address. All configuration files are updated, which nodes see when they next
    /// read them.
    ///
    /// # Panics
    /// The files can't be written.
    pub fn restart_at_new_address(&mut self, router: usize) {
        self.change_router_address(router);
        self.routers[router].restart();
    }

    /// Gives a router a new address in all configuration files.
    ///
    /// # Panics
    /// The files can't be written.
    pub fn change_router_address(&mut self, router: usize) {
        let new_address = free_address(None);
        let old_address =
            self.routers[router].internal_address.replace(new_address).expect("routers listen for others");
        for node in self.nodes() {
            let file = node.directory.join("vesta.toml");
            let text = std::fs::read_to_string(&file).expect("a configuration");
            std::fs::write(&file, text.replace(&old_address.to_string(), &new_address.to_string()))
                .expect("a writable file");
        }
    }

    /// Waits until the cluster's status lists as many routers as are running, and no shard is moving between them.
    ///
    /// # Panics
    /// The shard placement does not become stable.
    pub async fn wait_for_stable_placement(&mut self) {
        poll_until("shard placement to settle", async || {
            let running: Vec<_> =
                self.routers.iter_mut().filter_map(|it| it.process.is_running().then(|| it.data_directory())).collect();
            let status = Status::query(running.first().expect("a router runs")).await?;
            (status.is_placement_stable && status.routers.len() == running.len()).then_some(())
        })
        .await;
    }

    /// The cluster's routers and shard placement.
    ///
    /// # Panics
    /// The cluster does not report its status.
    pub async fn status(&self) -> Status {
        poll_until("the cluster's status", async || Status::query(&self.endpoints.admin_data_directory).await).await
    }

    /// Waits until every running node is ready.
    ///
    /// # Panics
    /// A node does not become ready.
    pub async fn wait_until_ready(&mut self) {
        for node in self.routers.iter_mut().chain(&mut self.managers) {
            if node.process.is_running() {
                node.wait_until_ready().await;
            }
        }
    }

    /// Whether the routers other than `router` together lead all shards.
    pub async fn others_lead_all_shards(&self, router: usize) -> bool {
        let mut led = 0;
        for (number, node) in self.routers.iter().enumerate() {
            if number != router {
                led += node.led_shard_count().await.unwrap_or(0);
            }
        }
        led >= SHARD_COUNT
    }

    /// The directory with all of the cluster's files.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// All routers, then all connection managers.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.routers.iter().chain(&self.managers)
    }
}

impl Node {
    /// Restarts a stopped node with the same data. Use [`Node::wait_until_ready`] to wait for it.
    pub fn restart(&mut self) {
        self.process = launch(&self.name, self.role, &self.directory, &self.process_options);
    }

    /// Waits until the node is ready.
    ///
    /// # Panics
    /// The node does not become ready.
    pub async fn wait_until_ready(&mut self) {
        poll_until(&format!("{} to be ready", self.name), async || {
            assert!(self.process.is_running(), "{} has ended:\n{}", self.name, self.process.read_log());
            http::get(self.http_address, "/readyz").await.filter(|(status, _)| *status == 200)
        })
        .await;
    }

    /// The number of shards that this router leads, according to its metrics.
    pub async fn led_shard_count(&self) -> Option<i64> {
        http::fetch_metric(self.http_address, "vesta_router_led_shards").await
    }

    /// The node's data directory.
    pub fn data_directory(&self) -> PathBuf {
        self.directory.join("data")
    }
}

impl NodeCertificates {
    async fn generate(directory: &Path) -> Self {
        let path = directory.join("nodes");
        std::fs::create_dir(&path).expect("a writable directory");
        let certificates = Self(path);
        run_vesta(&["certificates", "authority", "--out", certificates.directory()], "").await.expect_success();
        certificates
    }

    fn directory(&self) -> &str {
        self.0.to_str().expect("a plain path")
    }

    /// Issues a certificate. `role` is `connection-manager`, `session-router` or `administrator`.
    ///
    /// # Panics
    /// The certificate can't be issued.
    pub async fn issue(&self, role: &str, name: &str) {
        let directory = self.directory();
        let arguments =
            ["certificates", "issue", "--role", role, "--name", name, "--authority", directory, "--out", directory];
        run_vesta(&arguments, "").await.expect_success();
    }

    /// The path of the CA certificate.
    pub fn ca_certificate_path(&self) -> PathBuf {
        self.0.join("authority.pem")
    }

    /// A node's certificate.
    pub fn certificate_path(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.pem"))
    }

    /// A node's key.
    pub fn key_path(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.key"))
    }
}

/// The inputs for generating the nodes' configurations.
struct NodeFactory {
    options: Options,
    database: String,
    certificate: Certificate,
    certificates: NodeCertificates,
    /// The router addresses that nodes use to join the cluster.
    join_addresses: Vec<SocketAddr>,
    /// The STARTTLS and direct TLS addresses of each connection manager, including those not yet started.
    client_addresses: Vec<(SocketAddr, SocketAddr)>,
    directory: PathBuf,
}

impl NodeFactory {
    async fn start_router(&self, number: usize, address: SocketAddr, process_options: ProcessOptions) -> Node {
        let name = router_name(number);
        let text = address.to_string();
        let mut cluster_settings = settings::table([("listen", text.clone().into()), ("address", text.into())]);
        cluster_settings.insert("shards".into(), SHARD_COUNT.into());
        let storage = settings::table([("url", self.database.clone().into())]);
        let extra = settings::table([("storage", storage.into())]);
        let mut node = self.start_node("session-router", name, process_options, cluster_settings, extra).await;
        node.internal_address = Some(address);
        node
    }

    async fn start_manager(&self, number: usize, process_options: ProcessOptions) -> Node {
        let (starttls, direct_tls) = self.client_addresses[number];
        let clients = settings::client_listener_table(starttls, direct_tls);
        let extra = settings::table([("clients", clients)]);
        let name = manager_name(number);
        self.start_node("connection-manager", name, process_options, Table::new(), extra).await
    }

    async fn start_node(
        &self,
        role: &'static str,
        name: String,
        process_options: ProcessOptions,
        mut cluster: Table,
        extra: Table,
    ) -> Node {
        self.certificates.issue(role, &name).await;
        let http_address = free_address(process_options.host.as_ref());
        let join = self.join_addresses.iter().map(|address| Value::String(address.to_string()));
        cluster.insert("join".into(), Value::Array(join.collect()));
        cluster.insert("authority".into(), settings::path_to_toml(&self.certificates.ca_certificate_path()));
        cluster.insert("certificate".into(), settings::path_to_toml(&self.certificates.certificate_path(&name)));
        cluster.insert("key".into(), settings::path_to_toml(&self.certificates.key_path(&name)));
        let mut file = self.options.common_settings(&name, &self.certificate, http_address);
        // A cluster's processes share the test machine's cores, and extra threads only wake each other.
        file.insert("threads".into(), 1.into());
        file.insert("cluster".into(), cluster.into());
        file.extend(extra);
        let directory = self.directory.join(&name);
        std::fs::create_dir(&directory).expect("a writable directory");
        self.options.write_config(file, &directory.join("vesta.toml"));
        if name == router_name(0) {
            self.options.restore_data(&directory.join("data"));
        }
        let process = launch(&name, role, &directory, &process_options);
        Node { name, process, http_address, internal_address: None, process_options, role, directory }
    }
}

/// A router's address for other nodes. On separate hosts all routers use the same port, so that one name can resolve to
/// all of them.
fn internal_address(host: Option<&Host>) -> SocketAddr {
    host.map_or_else(|| free_address(None), |host| (host.address, INTERNAL_PORT).into())
}

fn router_name(number: usize) -> String {
    format!("router-{number}")
}

fn manager_name(number: usize) -> String {
    format!("manager-{number}")
}

fn launch(name: &str, role: &str, directory: &Path, process_options: &ProcessOptions) -> Process {
    let data = directory.join("data");
    let config = directory.join("vesta.toml");
    let arguments = [role, "--data", data.to_str().expect("plain"), "--config", config.to_str().expect("plain")];
    Process::start(name, &arguments, &directory.join("log"), process_options)
}
