//! Tests the harness's virtual network. They need root, so they are not among its unit tests.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use vesta_tests::ledger::wait_for_required_event;
use vesta_tests::network::{Host, Network, PacketLoss};
use vesta_tests::{poll_until, sandbox};

use crate::fixtures::wait_until;

/// An echo server process on a host.
struct EchoServer(std::process::Child);

/// A script that runs an echo server on port 7 of the address in its first argument.
const ECHO_SERVER_SCRIPT: &str = "
import socket, sys
listener = socket.create_server((sys.argv[1], 7))
while True:
    connection, _ = listener.accept()
    while data := connection.recv(65536):
        connection.sendall(data)
";

impl EchoServer {
    fn start_on(host: &Host) -> Self {
        let child = host.command("python3").args(["-c", ECHO_SERVER_SCRIPT, &host.address.to_string()]).spawn();
        Self(child.expect("python3 is installed"))
    }
}

impl Drop for EchoServer {
    fn drop(&mut self) {
        // The echo server runs until it is killed.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Whether `from` can open a connection to `to` within a second.
fn can_connect(from: &Host, to: &Host) -> bool {
    let connect = "import socket, sys; socket.create_connection((sys.argv[1], 7), 1)";
    let output = from.command("python3").args(["-c", connect, &to.address.to_string()]).output();
    output.expect("python3 is installed").status.success()
}

#[test]
#[ignore = "needs root, Python: tests/run --ci"]
fn hosts_reach_each_other_unless_partitioned() {
    sandbox::run(async {
        let mut network = Network::build();
        let hosts = ["one", "two", "three"].map(|name| network.add_host(name));
        let [one, two, three] = &hosts;
        let _echoes = hosts.each_ref().map(EchoServer::start_on);
        for host in &hosts {
            wait_until("every echo server to listen", async || can_connect(one, host)).await;
        }
        assert_eq!(network.dropped_packets(), 0);

        network.cut_link(one, two);
        assert!(!can_connect(one, two) && !can_connect(two, one));
        assert!(can_connect(one, three) && can_connect(three, two));
        assert!(network.dropped_packets() > 0);

        network.heal();
        assert!(can_connect(one, two) && can_connect(two, one));

        network.isolate(&[three]);
        assert!(!can_connect(three, one) && !can_connect(two, three) && can_connect(one, two));
    });
}

#[test]
#[ignore = "needs root, Python: tests/run --ci"]
fn a_connection_outlives_the_loss_of_large_packets() {
    sandbox::run(async {
        let mut network = Network::build();
        let host = network.add_host("one");
        let _echo = EchoServer::start_on(&host);
        let address = (host.address, 7);
        let mut connection =
            poll_until("the echo server to listen", async || TcpStream::connect(address).await.ok()).await;
        let mut echo = async |length: usize| {
            connection.write_all(&vec![7; length]).await.expect("the connection is open");
            connection.read_exact(&mut vec![0; length]).await.expect("the connection is open");
        };
        echo(1000).await;
        network.inject_loss(PacketLoss::LargerThan(600));
        echo(100).await;
        assert_eq!(network.dropped_packets(), 0, "small packets are not dropped");
        let heal = async {
            wait_for_required_event("a large packet is lost", async || (network.dropped_packets() > 0).then_some(()))
                .await;
            network.heal();
        };
        tokio::join!(echo(1000), heal);
    });
}
