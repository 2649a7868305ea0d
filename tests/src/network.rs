//! A virtual network with fault injection. Each host is a network namespace, and all hosts and the test itself share
//! one bridge.
//!
//! nftables drops packets at the receiver, so a link can be cut in one direction. A cut stalls connections without
//! closing them, like a broken switch, which is the failure that programs detect last. Only for tests in a
//! [`crate::sandbox`].

use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

/// A virtual network of hosts on one bridge. The test process is at [`Network::TEST_ADDRESS`].
#[derive(Debug)]
pub struct Network {
    hosts: Vec<Host>,
}

/// A host of the network. [`Host::command`] runs processes on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The host's name, of at most 15 characters.
    pub name: String,
    /// The host's only address other than loopback.
    pub address: Ipv4Addr,
}

/// Which incoming packets every host drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketLoss {
    /// This percentage of packets, at random.
    Percent(u8),
    /// Packets larger than this many bytes, as on a path whose smaller MTU is not reported.
    LargerThan(u16),
}

/// The script that creates the bridge. It also gives the test a private copy of `/etc/hosts`.
const BRIDGE_SETUP_SCRIPT: &str = "
ip link add switch type bridge
ip addr add \"$1\"/24 dev switch
ip link set switch up
names=$(mktemp)
cat /etc/hosts > \"$names\"
mount --bind \"$names\" /etc/hosts
rm \"$names\"";

const HOST_SETUP_SCRIPT: &str = "
ip netns add \"$1\"
ip link add \"$1\" type veth peer name wire netns \"$1\"
ip link set \"$1\" master switch up
ip -n \"$1\" addr add \"$2\"/24 dev wire
ip -n \"$1\" link set wire up
ip -n \"$1\" link set lo up";

/// The nftables rules. The set `silenced` holds the senders whose packets are all dropped, and the chain `weather`
/// drops packets from any sender.
const NFTABLES_RULES: &str = "
table inet faults {
    set silenced {
        type ipv4_addr
    }
    chain weather {
    }
    chain arriving {
        type filter hook prerouting priority raw
        iif lo accept
        ip saddr @silenced counter drop
        jump weather
    }
}
";

impl Network {
    /// The test's own address.
    pub const TEST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 254);

    /// Creates a network without hosts.
    ///
    /// # Panics
    /// The test is not in a sandbox, or already has a network.
    pub fn build() -> Self {
        run_command(Command::new("sh").args(["-ec", BRIDGE_SETUP_SCRIPT, "sh", &Self::TEST_ADDRESS.to_string()]), "");
        Self { hosts: Vec::new() }
    }

    /// Adds a host.
    ///
    /// # Panics
    /// A host with that name exists.
    pub fn add_host(&mut self, name: &str) -> Host {
        let number = u8::try_from(self.hosts.len() + 1).expect("a small network");
        let host = Host { name: name.to_owned(), address: Ipv4Addr::new(10, 0, 0, number) };
        run_command(Command::new("sh").args(["-ec", HOST_SETUP_SCRIPT, "sh", name, &host.address.to_string()]), "");
        host.run_nft(NFTABLES_RULES);
        self.hosts.push(host.clone());
        host
    }

    /// Makes `name` resolve to `host`, in addition to any hosts that it already resolves to.
    ///
    /// # Panics
    /// The test is not in a sandbox.
    pub fn add_host_name(&self, name: &str, host: &Host) {
        let mut names = File::options().append(true).open("/etc/hosts").expect("a file of the test's own");
        writeln!(names, "{} {name}", host.address).expect("the file is writable");
    }

    /// Every host.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Cuts the link between two hosts in both directions.
    pub fn cut_link(&self, one: &Host, other: &Host) {
        self.block_one_way(one, other);
        self.block_one_way(other, one);
    }

    /// Partitions some hosts from all others. The test still reaches every host.
    pub fn isolate(&self, isolated: &[&Host]) {
        for other in self.hosts.iter().filter(|host| !isolated.contains(host)) {
            isolated.iter().for_each(|one| self.cut_link(one, other));
        }
    }

    /// Drops all packets from `sender` to `receiver`. The other direction still works.
    pub fn block_one_way(&self, sender: &Host, receiver: &Host) {
        receiver.run_nft(&format!("add element inet faults silenced {{ {} }}", sender.address));
    }

    /// Injects packet loss at every host.
    pub fn inject_loss(&self, loss: PacketLoss) {
        let condition = match loss {
            PacketLoss::Percent(percent) => format!("numgen random mod 100 < {percent}"),
            PacketLoss::LargerThan(bytes) => format!("meta length > {bytes}"),
        };
        self.hosts
            .iter()
            .for_each(|host| host.run_nft(&format!("add rule inet faults weather {condition} counter drop")));
    }

    /// Limits every link to 1 Mbit/s. Excess packets are queued for up to 0.4 seconds.
    pub fn limit_bandwidth(&self) {
        const TOKEN_BUCKET_ARGUMENTS: [&str; 8] = ["root", "tbf", "rate", "1mbit", "burst", "4kb", "latency", "400ms"];
        self.hosts.iter().for_each(|host| drop(host.run_tc_qdisc("add", &TOKEN_BUCKET_ARGUMENTS)));
    }

    /// The number of packets that the bandwidth limit has delayed.
    pub fn delayed_packets(&self) -> u64 {
        let delayed = |host: &Host| {
            let output = host.run_tc_qdisc("show", &[]);
            let (_, rest) = output.split_once("overlimits ")?;
            rest.split_whitespace().next()?.parse::<u64>().ok()
        };
        self.hosts.iter().filter_map(delayed).sum()
    }

    /// Removes all faults and resets [`Network::dropped_packets`].
    pub fn heal(&self) {
        for host in &self.hosts {
            if host.run_tc_qdisc("show", &[]).contains("tbf") {
                host.run_tc_qdisc("del", &["root"]);
            }
            host.run_nft(&format!("delete table inet faults\n{NFTABLES_RULES}"));
        }
    }

    /// The number of packets that the current faults have dropped, which proves that they took effect.
    pub fn dropped_packets(&self) -> u64 {
        self.hosts.iter().map(Host::dropped_packets).sum()
    }
}

impl Host {
    /// A command that runs on this host.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.name, program]);
        command
    }

    fn run_nft(&self, input: &str) {
        run_command(self.command("nft").args(["-f", "-"]), input);
    }

    /// Runs a `tc qdisc` command on the host's interface and returns its output.
    fn run_tc_qdisc(&self, action: &str, arguments: &[&str]) -> String {
        run_command(self.command("tc").args(["-s", "qdisc", action, "dev", "wire"]).args(arguments), "")
    }

    fn dropped_packets(&self) -> u64 {
        let rules = run_command(self.command("nft").args(["list", "table", "inet", "faults"]), "");
        let words: Vec<_> = rules.split_whitespace().collect();
        let counts = words.windows(2).filter(|pair| pair[0] == "packets");
        counts.map(|pair| pair[1].parse::<u64>().expect("nft prints a number")).sum()
    }
}

/// Runs a command to completion and returns its output.
fn run_command(command: &mut Command, input: &str) -> String {
    let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = spawned.expect("ip and nft are installed (Debian: iproute2, nftables)");
    child.stdin.take().expect("the stream is piped").write_all(input.as_bytes()).expect("the command reads its input");
    let output = child.wait_with_output().expect("the child process can be awaited");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
