//! A running process: its roles, its listeners for operators and other nodes, and its shutdown.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_admin::nodes::process::{record_listener, record_machine};
use vesta_admin::{Admin, Health};
use vesta_connection_manager::{ConnectionManager, Handle, Metrics};
use vesta_router::cluster::join::{JoinError, join, record_rollback};
use vesta_router::{Dialers, LinkAcceptor, RouterMetrics};
use vesta_wire::administration::Administration;
use vesta_wire::grpc::{GrpcDialer, Services, bind_socket, serve, serve_socket};
use vesta_wire::link::AttachDialer;
use vesta_wire::tls::Security;

use super::console::Listeners;
use super::console_tls::ManagerCertificates;
use super::engine::{EngineBuilder, check_addresses_unique};
use super::in_process::{LocalDialer, NoPeersDialer};
use super::manager_hosts::ManagerHosts;
use super::reporting::Reporter;
use super::rollback::{RollbackWatch, has_used_a_database};
use super::router::{self, RunningRouter, make_directory};
use super::scaling::{self, StatefulSet};
use super::{
    CertificateExpiry, ComposeError, MetricSources, RedisReputation, Roles, administration, identity, manager,
    open_files, readiness, recovery,
};
use crate::config::node::host_name;
use crate::config::record::{self, Record};
use crate::config::{LiveSettings, Settings, secrets};
use crate::kubernetes::Api;

/// The name of the administration socket in the data directory.
pub const ADMIN_SOCKET_FILE: &str = "administration.sock";
/// How long the start waits for the first administrator to be created.
const FIRST_ADMIN_WAIT: std::time::Duration = std::time::Duration::from_secs(30);

/// A running Vesta process with its roles: router, connection manager or both.
pub struct Node {
    /// The configuration at start-up.
    settings: Arc<Settings>,
    live_settings: LiveSettings,
    data_directory: PathBuf,
    manager: Option<Handle>,
    router: Option<RunningRouter>,
    statefulset: Option<StatefulSet>,
    engine_builder: EngineBuilder,
    admin: Option<Arc<Admin>>,
    /// The console's URL, if the console listens.
    console_url: Option<String>,
    manager_certificates: ManagerCertificates,
    /// Cancelled once the connection manager has the run-time settings.
    settings_received: CancellationToken,
    health: Health,
    registry: Arc<Registry>,
    certificate_expiry: CertificateExpiry,
    /// Stops the listeners and background tasks.
    stop_token: CancellationToken,
    /// The bridges of a single process. They stop first, because they leave their rooms through the server.
    bridges: tokio::task::JoinSet<()>,
    bridge_stop_token: CancellationToken,
    tasks: TaskTracker,
}

impl Node {
    /// Starts the roles. Returns when clients can connect, or when the router has joined its cluster.
    ///
    /// # Errors
    /// See [`ComposeError`].
    pub async fn start(live: LiveSettings, data: &Path, roles: Roles) -> Result<Self, ComposeError> {
        open_files::raise_limit();
        loop {
            match Self::try_start(live.clone(), data, roles).await {
                Err(ComposeError::Join(obsolete @ (JoinError::Removed(_) | JoinError::RolledBack))) => {
                    tracing::warn!("{obsolete}; deleting it and joining as a new member");
                    router::delete_raft_data(data)?;
                }
                outcome => return outcome,
            }
        }
    }

    /// Makes one attempt to start. After a failure, stops the parts that have started.
    async fn try_start(live_settings: LiveSettings, data: &Path, roles: Roles) -> Result<Self, ComposeError> {
        let sources = MetricSources::default();
        let registry = sources.registry(roles, data);
        let MetricSources { manager: manager_metrics, router: router_metrics, expiry, health } = sources;
        if roles != Roles::ConnectionManager {
            make_directory(data)?;
        }
        let mut node = Self {
            settings: live_settings.get(),
            live_settings,
            data_directory: data.into(),
            manager: None,
            router: None,
            statefulset: None,
            engine_builder: EngineBuilder::new(roles),
            admin: None,
            console_url: None,
            manager_certificates: ManagerCertificates::default(),
            settings_received: CancellationToken::new(),
            health,
            registry: Arc::new(registry),
            certificate_expiry: expiry,
            stop_token: CancellationToken::new(),
            bridges: Default::default(),
            bridge_stop_token: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        // A readiness check returns the reason why the node is not ready, or `None` if the check passes.
        node.health.set("started", || Some("starting".into()));
        if let Err(error) = node.start_roles(roles, manager_metrics, router_metrics).await {
            // Stop the node before returning, so that the error is the last line of the log.
            node.stop().await;
            return Err(error);
        }
        // The configuration is recorded only after a successful start, so that a start that fails beside a running
        // server does not replace that server's record.
        if roles != Roles::ConnectionManager {
            record::save(Record::new(&node.live_settings.get(), data));
        }
        if let Some(manager) = &node.manager {
            readiness::add_file_store_check(&node.health, manager.control()).await;
        }
        node.health.set("started", || None);
        Ok(node)
    }

    async fn start_roles(
        &mut self,
        roles: Roles,
        manager_metrics: Metrics,
        router_metrics: Arc<RouterMetrics>,
    ) -> Result<(), ComposeError> {
        self.serve_http().await?;
        if roles != Roles::All && crate::config::bridges::has_local(&self.settings) {
            let reason = "a cluster's nodes run no bridges; run `vesta bridge` with a file of its own".into();
            return Err(ComposeError::Setting { key: "bridges", reason });
        }
        record_machine(&self.settings.cluster.machine);
        match roles {
            Roles::All => self.start_all(manager_metrics, router_metrics).await,
            Roles::SessionRouter => self.start_router(router_metrics).await,
            Roles::ConnectionManager => self.start_manager(manager_metrics),
        }
    }

    /// Starts a router without peers, and a connection manager that attaches to it in this process.
    async fn start_all(&mut self, metrics: Metrics, router_metrics: Arc<RouterMetrics>) -> Result<(), ComposeError> {
        let engine = self.engine_builder.build_initial(&self.settings)?;
        let bridges = crate::config::bridges::build(&self.settings, &self.bridge_stop_token)
            .map_err(|reason| ComposeError::Setting { key: "bridges", reason })?;
        let is_single_process = true;
        let opening = router::open_store(&self.settings, &self.data_directory, is_single_process);
        let store = self.report_opening(opening).await?;
        let dialers = Dialers {
            raft: Arc::new(NoPeersDialer),
            forward: Arc::new(NoPeersDialer),
            cluster: Arc::new(NoPeersDialer),
        };
        let config = router::single_process_config(&self.settings);
        let raft = router::open_raft(&config)?;
        let running_router =
            router::build(&self.settings, config, dialers, raft, store, engine, router_metrics).await?;
        let administration = self.attach_router(&running_router).await?;
        join(running_router.router.clone(), running_router.raft.clone()).await?;
        self.create_first_administrator().await?;
        self.serve_admin_socket(administration.clone())?;
        if let Some(address) = self.settings.administration.grpc {
            let services = Services { administration: Some(administration), ..Services::default() };
            let listener = bind("administration.grpc", address).await?;
            self.serve_grpc(listener, self.cluster_security()?, services, &running_router);
        }
        let dialer = Arc::new(LocalDialer(Arc::new(LinkAcceptor(running_router.router.clone()))));
        self.start_client_listeners(None, dialer, metrics)?.wait_until_ready().await;
        self.settings_received.cancelled().await;
        for bridge in bridges {
            self.bridges.spawn(async {
                if let Err(error) = bridge.await {
                    tracing::error!(error, "a bridge has ended; correct its configuration and restart")
                }
            });
        }
        Ok(())
    }

    /// Starts a cluster's router, and returns once it has joined.
    async fn start_router(&mut self, metrics: Arc<RouterMetrics>) -> Result<(), ComposeError> {
        let security = self.cluster_security()?;
        let config = router::cluster_config(&self.settings, &self.data_directory).await?;
        if let Some(name) = self.settings.kubernetes.statefulset.clone() {
            self.statefulset = Some(StatefulSet { api: Api::in_cluster()?, name });
        }
        let listener = bind("cluster.listen", self.settings.cluster.listen).await?;
        let engine = self.engine_builder.build_initial(&self.settings)?;
        let raft = router::open_raft(&config)?;
        // If this router has used a database before, an empty one is probably being restored. The router then waits
        // instead of creating the tables.
        let expects_schema = has_used_a_database(&raft)?;
        let store =
            self.report_opening(router::open_postgres(&self.settings, &self.data_directory, expects_schema)).await?;
        let dialer = Arc::new(GrpcDialer::new(security.clone(), self.tasks.clone(), self.stop_token.clone()));
        let dialers = Dialers { raft: dialer.clone(), forward: dialer.clone(), cluster: dialer };
        let running_router = router::build(&self.settings, config, dialers, raft, store, engine, metrics).await?;
        let administration = self.attach_router(&running_router).await?;
        let acceptor = Arc::new(LinkAcceptor(running_router.router.clone()));
        let services = Services {
            attach: Some(acceptor.clone()),
            forward: Some(acceptor.clone()),
            raft: Some(Arc::new(running_router.raft.clone())),
            cluster: Some(acceptor),
            administration: Some(administration.clone()),
        };
        self.serve_grpc(listener, security, services, &running_router);
        self.serve_admin_socket(administration)?;
        self.join_cluster(&running_router).await?;
        self.create_first_administrator().await
    }

    /// Awaits the opening of the database, and reports that at `/readyz`, because a migration can take hours.
    async fn report_opening<T>(&self, opening: impl Future<Output = T>) -> T {
        self.health.set("started", || Some("opening and migrating the database; the log shows the progress".into()));
        let store = opening.await;
        self.health.set("started", || Some("starting".into()));
        store
    }

    /// Delays readiness until the configured administrator can log in, but for at most [`FIRST_ADMIN_WAIT`].
    async fn create_first_administrator(&self) -> Result<(), ComposeError> {
        let Some(first) = crate::config::first_admin::parse(&self.settings)? else { return Ok(()) };
        let Some(admin) = self.admin.clone() else { return Ok(()) };
        let decided = CancellationToken::new();
        self.spawn(first.run(admin, decided.clone()));
        if tokio::time::timeout(FIRST_ADMIN_WAIT, decided.cancelled()).await.is_err() {
            tracing::warn!(
                "the first administrator is created once the database and the account's shard are available"
            );
        }
        Ok(())
    }

    /// Joins the cluster, and starts a member's background tasks.
    async fn join_cluster(&self, running_router: &RunningRouter) -> Result<(), ComposeError> {
        if self.settings.cluster.auto_recover {
            running_router.router.spawn(recovery::release_abandoned_database(running_router.clone()));
        }
        match join(running_router.router.clone(), running_router.raft.clone()).await {
            // Exiting would only make a supervisor restart the process in a loop.
            Err(removed @ JoinError::Removed(_)) if !self.settings.cluster.rejoin => {
                let directory = self.data_directory.join(router::RAFT_DIRECTORY);
                let reason =
                    format!("{removed}. To add it again, delete {} or set cluster.rejoin = true", directory.display());
                tracing::error!("{reason}");
                running_router.router.set_membership(None);
                self.health.set("started", move || Some(reason.clone()));
                std::future::pending().await
            }
            joined => joined?,
        }
        let raft = running_router.raft.clone();
        running_router.router.spawn(async move {
            // Returns only if this router's Raft data turns out to be rolled back. The next start then deletes it.
            record_rollback(&raft).await;
            tracing::warn!("{}; restarting", JoinError::RolledBack);
            crate::signals::restart_unless_stopping();
        });
        running_router.router.spawn(recovery::write_heartbeats(running_router.clone()));
        if let Some(statefulset) = self.statefulset.clone() {
            readiness::add_placement_check(&self.health, running_router);
            running_router.router.spawn(statefulset.sync_cluster_size(running_router.clone()));
        }
        Ok(())
    }

    /// Attaches a router to this node, and starts its readiness checks and administration layer. Returns the service
    /// for `vesta ctl`.
    async fn attach_router(&mut self, running_router: &RunningRouter) -> Result<Arc<dyn Administration>, ComposeError> {
        self.router = Some(running_router.clone());
        self.engine_builder.push.start(running_router, &self.live_settings);
        RollbackWatch::start(running_router, self.settings.cluster.auto_recover).await?;
        running_router.router.spawn(super::distribution::record_support(running_router.clone()));
        readiness::add_router_checks(&self.health, running_router);
        let record = super::uses_sqlite(&self.settings)?.then(|| self.data_directory.join(super::BACKUP_RECORD_FILE));
        running_router.router.spawn(super::last_backup::watch(running_router.store.clone(), record));
        running_router.router.spawn(vesta_router::sampler::run(running_router.router.clone()));
        self.watch_database_credentials(running_router)?;
        let console = Listeners::bind(
            &self.live_settings,
            &self.data_directory,
            self.engine_builder.roles,
            &self.manager_certificates,
            &self.certificate_expiry,
        )
        .await?;
        let (admin, url) = administration::start(
            self.settings.clone(),
            &self.live_settings,
            &self.engine_builder,
            running_router,
            &self.data_directory,
            console,
        )
        .await?;
        admin.set_health(self.health.clone());
        self.admin = Some(admin.clone());
        self.console_url = url;
        Ok(Arc::new(vesta_admin::grpc::Service(admin)))
    }

    /// Applies changed credentials of the database and its replicas without a restart.
    fn watch_database_credentials(&self, running_router: &RunningRouter) -> Result<(), ComposeError> {
        let store = running_router.store.clone();
        let current = secrets::storage_credentials(&self.settings)?;
        self.spawn(self.live_settings.clone().watch_changes(
            "database credentials",
            current,
            secrets::storage_credentials,
            move |new| store.set_postgres_url(&new.url, new.password.as_deref()),
        ));
        let store = running_router.store.clone();
        self.spawn(self.live_settings.clone().watch_changes(
            "database replicas",
            secrets::replica_credentials(&self.settings)?,
            secrets::replica_credentials,
            move |new| super::replicas::apply(&store, new.as_ref()),
        ));
        Ok(())
    }

    /// Starts a cluster's connection manager.
    fn start_manager(&mut self, metrics: Metrics) -> Result<(), ComposeError> {
        if self.settings.cluster.join.is_empty() {
            let reason = "set it to a router's `host:port`, or to a DNS name that resolves to all routers".into();
            return Err(ComposeError::Setting { key: "cluster.join", reason });
        }
        let dialer = Arc::new(GrpcDialer::new(self.cluster_security()?, self.tasks.clone(), self.stop_token.clone()));
        check_addresses_unique(&self.settings)?;
        let routers = manager::router_addresses(&self.settings);
        let connections = self.start_client_listeners(Some(routers), dialer, metrics)?.connection_counter();
        if self.settings.kubernetes.pod_deletion_cost {
            self.spawn(scaling::publish_deletion_cost(Api::in_cluster()?, host_name(), connections));
        }
        Ok(())
    }

    /// Starts the connection manager. Without `routers`, it attaches to the router in this process.
    fn start_client_listeners(
        &mut self,
        routers: Option<Vec<Arc<str>>>,
        dialer: Arc<dyn AttachDialer>,
        metrics: Metrics,
    ) -> Result<&Handle, ComposeError> {
        let hosts = ManagerHosts::new(self.settings.clone(), None, &self.engine_builder, &self.data_directory)?;
        let mut config = manager::config(&hosts, &self.data_directory)?;
        super::kerberos::prepare(&config)?;
        let roles = if routers.is_some() { Roles::ConnectionManager } else { Roles::All };
        config.web = super::web::config(&self.settings, &self.data_directory, roles)?;
        config.router_addresses = routers.unwrap_or(config.router_addresses);
        let redis = self.start_redis(&config.name)?;
        let handle = ConnectionManager::start(config, dialer, redis.map(|redis| redis as _), metrics.clone())?;
        readiness::add_manager_check(&self.health, &handle, self.settings_received.clone());
        handle.listeners().iter().for_each(|(purpose, address)| record_listener(purpose, *address));
        let reporter = self.reporter(&handle, roles, metrics);
        if !self.settings.administration.login_history_retention.0.is_zero() {
            self.spawn(handle.control().forward_logins());
        }
        self.spawn(reporter.run(hosts));
        self.manager_certificates.set(handle.https_certificates()).expect("a node starts one connection manager");
        self.certificate_expiry.watch_hosts(handle.certificate_expiries());
        self.certificate_expiry.watch_acme(handle.control());
        self.spawn(self.live_settings.clone().on_reload(handle.certificate_reloader()));
        Ok(self.manager.insert(handle))
    }

    /// Creates the Redis store of the connection manager `name`, and keeps its credentials current. `None` if Redis is
    /// not configured.
    fn start_redis(&self, name: &str) -> Result<Option<Arc<RedisReputation>>, ComposeError> {
        let Some(credentials) = secrets::redis_credentials(&self.settings)? else { return Ok(None) };
        let redis = manager::redis_reputation(&credentials, name)?;
        let watched = redis.clone();
        self.spawn(self.live_settings.clone().watch_changes(
            "Redis credentials",
            Some(credentials),
            secrets::redis_credentials,
            move |new| match new {
                Some(credentials) => watched.set_credentials(credentials),
                None => Ok(()),
            },
        ));
        Ok(Some(redis))
    }

    /// Builds the task that reports the connection manager's status to the routers.
    fn reporter(&self, handle: &Handle, roles: Roles, metrics: Metrics) -> Reporter {
        // A single process has no other connection manager to move clients to.
        let rebalancing = if roles == Roles::All { None } else { self.settings.rebalancing.manager_config() };
        Reporter {
            started_at: vesta_admin::types::now(),
            control: handle.control(),
            rebalancer: handle.rebalancer(rebalancing),
            health: self.health.clone(),
            metrics,
            file_settings: self.settings.clone(),
            live: self.live_settings.clone(),
            data: self.data_directory.clone(),
            engines: self.engine_builder.clone(),
            settings_received: self.settings_received.clone(),
        }
    }

    /// Loads this node's TLS identity, and adds it to the expiry metric.
    fn cluster_security(&self) -> Result<Security, ComposeError> {
        let security = identity::cluster_security(&self.settings)?;
        if let Security::MutualTls(tls) = &security {
            self.certificate_expiry.watch_node(tls);
        }
        Ok(security)
    }

    /// Runs a background task until the node stops.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.stop_token.clone().run_until_cancelled_owned(task));
    }

    /// Serves the health checks and metrics, if `administration.http` is set.
    async fn serve_http(&self) -> Result<(), ComposeError> {
        let Some(address) = self.settings.administration.http else { return Ok(()) };
        let listener = bind("administration.http", address).await?;
        let health = self.health.clone();
        let registry = self.registry.clone();
        let stop = self.stop_token.clone();
        self.tasks.spawn(async move {
            if let Err(error) = vesta_admin::serve(listener, health, registry, stop).await {
                tracing::error!(%error, "the health and metrics listener failed; restart this node");
            }
        });
        Ok(())
    }

    fn serve_grpc(
        &self,
        listener: TcpListener,
        security: Security,
        services: Services,
        running_router: &RunningRouter,
    ) {
        let stop = self.stop_token.clone();
        let failed = running_router.router.cancel.clone();
        self.tasks.spawn(async move {
            if let Err(error) = serve(listener, security, services, stop).await {
                tracing::error!(%error, "the gRPC listener failed; exiting");
                failed.cancel();
            }
        });
    }

    fn serve_admin_socket(&self, administration: Arc<dyn Administration>) -> Result<(), ComposeError> {
        let path = self.data_directory.join(ADMIN_SOCKET_FILE);
        let listener = bind_socket(&path).map_err(|reason| ComposeError::Listen {
            key: "--data",
            address: path.display().to_string(),
            reason,
        })?;
        let stop = self.stop_token.clone();
        self.tasks.spawn(async move {
            if let Err(error) = serve_socket(listener, administration, stop).await {
                tracing::error!(%error, "the administration socket failed; restart this node to use `vesta ctl` here");
            }
            // The error can be ignored: the next start replaces a leftover socket file.
            let _ = std::fs::remove_file(path);
        });
        Ok(())
    }

    /// The connection manager, if this process has that role.
    pub fn manager(&self) -> Option<&Handle> {
        self.manager.as_ref()
    }

    /// Like [`Self::console_hint`], but fit for a log: it names the command for the set-up link. `ctl` is how to run
    /// `vesta ctl`.
    pub(crate) async fn console_hint_without_link(&self, ctl: &str) -> Option<String> {
        let admin = self.admin.as_ref()?;
        let url = self.console_url.as_ref()?;
        let mut text = format!("The console is at {url}/\n");
        match admin.has_administrator().await {
            Ok(true) => {}
            Ok(false) => {
                text += &format!("Get a one-time link that creates its first administrator:\n    {ctl} console setup\n")
            }
            Err(error) => tracing::warn!(%error, "cannot tell whether the console has an administrator"),
        }
        Some(text)
    }

    /// A line that tells a person where the console is, or has the secret link that creates its first administrator.
    pub async fn console_hint(&self) -> Option<String> {
        let admin = self.admin.as_ref()?;
        let url = self.console_url.as_ref()?;
        let link = admin.setup_link().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot create the console's set-up link; run `vesta ctl console setup`");
            None
        });
        Some(match link {
            Some(link) => {
                format!("Create the first administrator of the console, with this one-time link:\n    {link}\n")
            }
            None => format!("The console is at {url}/\n"),
        })
    }

    /// The metrics registry served at `/metrics`.
    pub fn registry(&self) -> Arc<Registry> {
        self.registry.clone()
    }

    /// Cancelled when the node ends by itself, because of a fatal error or its removal from the cluster.
    pub fn self_shutdown_token(&self) -> CancellationToken {
        match &self.router {
            Some(running_router) => running_router.router.cancel.clone(),
            None => self.stop_token.clone(),
        }
    }

    /// Whether the router has been removed from its cluster.
    pub fn has_left_cluster(&self) -> bool {
        self.router.as_ref().is_some_and(|running_router| running_router.router.is_removed())
    }

    /// Shuts down gracefully: drains clients, hands over shards, closes links and the database.
    pub async fn stop(mut self) {
        self.bridge_stop_token.cancel();
        while self.bridges.join_next().await.is_some() {}
        if let Some(running_router) = &self.router {
            running_router.router.store_queued_messages().await;
        }
        if let Some(handle) = self.manager.take() {
            match self.router {
                // A single process does not drain, because no other node could take its clients.
                Some(_) => handle.shutdown().await,
                None => handle.drain(manager::drain_timing(&self.settings)).await,
            }
        }
        if let Some(running_router) = self.router.take() {
            if running_router.router.meta_group().is_some() {
                let timeout = self.settings.cluster.decommission_timeout.0;
                scaling::finish_leaving(&running_router, self.statefulset.as_ref(), timeout).await;
            }
            vesta_router::cluster::shards::transfer_all_leaderships(&running_router.router).await;
            self.engine_builder.push.flush().await;
            running_router.router.stop().await;
            self.stop_token.cancel();
            running_router.raft.stop().await;
            running_router.store.close().await;
        }
        // A process without a router has not cancelled the token above.
        self.stop_token.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Binds the listener of the configuration key `key`, and records its address for the node's status.
pub(super) async fn bind(key: &'static str, address: SocketAddr) -> Result<TcpListener, ComposeError> {
    let failure = |reason| ComposeError::Listen { key, address: address.to_string(), reason };
    let listener = TcpListener::bind(address).await.map_err(failure)?;
    record_listener(&key.replace('.', "-"), listener.local_addr().map_err(failure)?);
    Ok(listener)
}
