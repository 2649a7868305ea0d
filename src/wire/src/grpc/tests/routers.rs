//! Shared test fixtures: certificates, addresses, and routers that pass their incoming links to the test.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::NodeId;
use crate::attach::RouterInfo;
use crate::grpc::{GrpcDialer, Services, serve};
use crate::link::{AttachAcceptor, ForwardAcceptor, OwnerLink, RouterLink};
use crate::tls::{
    NodeIdentity, NodeTls, NodeTlsFiles, PemCertificateAndKey, Role, Security, create_ca, issue_certificate,
    test_validity,
};

/// The CA of one cluster, and a directory for its nodes' files.
pub(super) struct TestCa {
    pub(super) directory: TempDir,
    pub(super) ca: PemCertificateAndKey,
}

impl TestCa {
    pub(super) fn new() -> Self {
        Self { directory: TempDir::new().expect("a directory"), ca: create_ca(test_validity()).expect("a CA") }
    }

    /// The mutual TLS credentials of a node of this cluster.
    pub(super) fn node_security(&self, role: Role, name: &str) -> Security {
        let files = self.write_files(role, name);
        Security::MutualTls(NodeTls::load(files).expect("usable files"))
    }

    /// Writes a node's CA, certificate and key files.
    pub(super) fn write_files(&self, role: Role, name: &str) -> NodeTlsFiles {
        let pem = issue_certificate(&self.ca, &NodeIdentity { role, name: Some(name.to_owned()) }, test_validity())
            .expect("a certificate");
        let files = self.paths(name);
        write_file(&files.ca, &self.ca.certificate);
        write_file(&files.certificate, &pem.certificate);
        write_file(&files.key, &pem.key);
        files
    }

    fn paths(&self, name: &str) -> NodeTlsFiles {
        let path = |kind: &str| -> PathBuf { self.directory.path().join(format!("{name}.{kind}.pem")) };
        NodeTlsFiles { ca: path("ca"), certificate: path("certificate"), key: path("key") }
    }
}

pub(super) fn write_file(path: &Path, text: &str) {
    std::fs::write(path, text).expect("a file that can be written");
}

/// Passes incoming links to the test through a channel.
pub(super) struct LinkCollector<L>(mpsc::UnboundedSender<(L, Option<String>)>);

impl AttachAcceptor for LinkCollector<RouterLink> {
    fn accept(&self, link: RouterLink, peer: Option<String>) {
        self.0.send((link, peer)).expect("the test waits for links");
    }
}

impl ForwardAcceptor for LinkCollector<OwnerLink> {
    fn accept(&self, link: OwnerLink, peer: Option<String>) {
        self.0.send((link, peer)).expect("the test waits for links");
    }
}

/// A router that serves on a free port, and stops when it is dropped.
pub(super) struct TestRouter {
    pub(super) info: RouterInfo,
    pub(super) manager_links: mpsc::UnboundedReceiver<(RouterLink, Option<String>)>,
    pub(super) forward_links: mpsc::UnboundedReceiver<(OwnerLink, Option<String>)>,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
}

impl TestRouter {
    /// Starts a router called `name` that serves links and `services`.
    pub(super) async fn start(name: &str, security: Security, services: Services) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        let (attach, manager_links) = mpsc::unbounded_channel();
        let (forward, forward_links) = mpsc::unbounded_channel();
        let services = Services {
            attach: Some(Arc::new(LinkCollector(attach))),
            forward: Some(Arc::new(LinkCollector(forward))),
            ..services
        };
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        tasks.spawn(serve(listener, security, services, stop.clone()));
        tasks.close();
        let info = RouterInfo { node: NodeId(1), name: name.into(), address: address.into() };
        Self { info, manager_links, forward_links, stop, tasks }
    }

    /// Waits for the next link from a connection manager.
    pub(super) async fn next_manager_link(&mut self) -> RouterLink {
        self.manager_links.recv().await.expect("a link").0
    }
}

impl Drop for TestRouter {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

pub(super) fn dialer(security: Security) -> GrpcDialer {
    GrpcDialer::new(security, TaskTracker::new(), CancellationToken::new())
}
