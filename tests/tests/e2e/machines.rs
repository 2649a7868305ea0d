//! Tests a cluster under machine faults while clients send messages: clock jumps, CPU starvation and power loss. The
//! clients' history is then checked against the delivery guarantees. Also tests overload: a burst of logins, and memory
//! exhaustion.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use vesta_client::Config;
use vesta_tests::deployment::{Cluster, DOMAIN, Node, Options};
use vesta_tests::ledger::nemesis::{ElectionMonitor, Testbed};
use vesta_tests::ledger::{number_from_env, wait_for_required_event};
use vesta_tests::player::TestClient;
use vesta_tests::{http, postgres, sandbox, with_timeout};

use crate::disks::{FAULTY_ROUTER, log_in_until_router_exits, run_shell, start_cluster_with_users};
use crate::fixtures::{
    MANAGER_A, MANAGER_B, account_jid, add_test_accounts, online_client, romeo_and_juliet, send_until_delivered,
    test_source_path, wait_until,
};
use crate::ledger::{MESSAGES_BETWEEN_FAULTS, SEND_INTERVAL, run_with_faults, start_testbed};

/// Restarts a node with a clock that the returned file can skew: see `wrong_clock.c`.
async fn restart_with_fake_clock(node: &mut Node, library: &Path) -> PathBuf {
    let clock = library.with_file_name(format!("clock-of-{}", node.name));
    for (name, value) in [("LD_PRELOAD", library), ("WRONG_CLOCK", &clock)] {
        node.process_options.environment.push((name.into(), value.to_str().expect("a plain path").into()));
    }
    node.process.terminate().await;
    node.restart();
    node.wait_until_ready().await;
    clock
}

/// Fault F10. Every clock jumps by an hour, some forward and some back. Finally, some run 10% fast and some 10% slow.
/// No client loses its connection, no leader changes, and archives keep growing.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full faults"]
async fn f10_clock_jumps_and_drift_cause_no_disconnects_or_elections() {
    let (database, url) = postgres::Server::start().await;
    let mut cluster = Cluster::start_on_database(&Options::default(), &url).await;
    let library = cluster.directory().join("clock.so");
    run_shell("cc -shared -fPIC -o \"$1\" \"$2\"", &[&library, &test_source_path("support/preload/wrong_clock.c")])
        .await;
    let mut clocks = Vec::new();
    for node in cluster.routers.iter_mut().chain(&mut cluster.managers) {
        clocks.push(restart_with_fake_clock(node, &library).await);
    }
    cluster.wait_until_ready().await;
    cluster.wait_for_stable_placement().await;
    // Offsets each node's clock by `seconds` and makes it run `percent` too fast. The direction of both alternates from
    // node to node.
    let skew_clocks = async |testbed: &mut Testbed, (seconds, percent): (i64, i64)| {
        let before = (testbed.clients.disconnections(), testbed.cluster.status().await.terms);
        let directions = || [1, -1].into_iter().cycle();
        for (clock, direction) in clocks.iter().zip(directions()) {
            let skew = format!("{} {}", seconds * direction, percent * direction);
            fs::write(clock, skew).expect("a writable directory");
        }
        for ((node, clock), direction) in testbed.cluster.nodes().zip(&clocks).zip(directions()) {
            let offset_file = clock.with_extension("told");
            let is_skewed = async || {
                // Every HTTP response has a date, so the request makes the node read its clock.
                http::get(node.http_address, "/healthz").await?;
                let offset: i64 = fs::read_to_string(&offset_file).ok()?.parse().ok()?;
                // Expect at least ten seconds' worth of drift. It may be more, because other nodes were checked first.
                (percent / 10..60).contains(&(offset * direction - seconds)).then_some(())
            };
            wait_for_required_event(&format!("the clock of {} is skewed", node.name), is_skewed).await;
        }
        testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
        let after = (testbed.clients.disconnections(), testbed.cluster.status().await.terms);
        assert_eq!(after, before, "a client disconnected or a leader changed");
    };
    let skews = [(3600, 0), (0, 0), (-3600, 0), (0, 10)];
    run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &skews, skew_clocks).await;
}

/// Limits a process to 10% of the time with SIGSTOP and SIGCONT, until the result is dropped.
fn starve_of_cpu(process: u32) -> Child {
    let line = "trap 'kill -CONT $1' EXIT; while kill -STOP $1; do sleep 0.09; kill -CONT $1; sleep 0.01; done";
    let mut command = Command::new("sh");
    command.args(["-c", line, "sh", &process.to_string()]).kill_on_drop(true).spawn().expect("sh runs")
}

/// Fault F23. The router that leads the most shards gets a tenth of a core. It serves slowly or loses its leaderships,
/// and every client makes progress. Leadership does not flap back to it.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full faults"]
async fn f23_cpu_starved_router_does_not_block_clients_permanently() {
    /// Enough messages to last several leader leases.
    const MESSAGES_WHILE_STARVED: usize = 6 * MESSAGES_BETWEEN_FAULTS;
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    let inject = async |testbed: &mut Testbed, _| {
        let elections = ElectionMonitor::start(&testbed.cluster).await;
        let router = testbed.busiest_router().await;
        let process = testbed.cluster.routers[router].process.id();
        let starving = starve_of_cpu(process);
        testbed.clients.wait_for_progress(MESSAGES_WHILE_STARVED).await;
        drop(starving);
        // Resume the router, because the CPU throttling may have ended on a SIGSTOP.
        testbed.cluster.routers[router].process.signal("CONT").await;
        // A router that has given up its leaderships fails the check `speed` for another minute.
        let address = testbed.cluster.routers[router].http_address;
        wait_until("the starved router to be ready", async || {
            http::get(address, "/readyz?exclude=speed").await.is_some_and(|(status, _)| status == 200)
        })
        .await;
        elections.assert_no_election_storm(&testbed.cluster).await;
    };
    run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &["starvation"; 2], inject).await;
}

/// Fault F21. Many clients connect to one connection manager at once, as after the loss of another. All of them log in,
/// and existing sessions keep working meanwhile. `VESTA_CROWD` sets the number of clients.
#[test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
fn f21_login_storm_is_admitted_without_blocking_existing_sessions() {
    let client_count = number_from_env("VESTA_CROWD", 1_000) as usize;
    // The new clients need a multi-threaded runtime. Otherwise they would delay the existing clients within the test
    // process itself.
    Runtime::new().expect("a runtime").block_on(async {
        // Raise the limit on open files, because each client has a connection.
        run_shell("prlimit --pid \"$PPID\" --nofile=\"$(ulimit -Hn)\":", &[]).await;
        let database = postgres::create_database().await;
        let cluster = Cluster::start_on_database(&Options::default(), &database).await;
        let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
        cluster.endpoints.add_user(&account_jid("guest-0")).await;
        postgres::create_account_copies(&database, "guest", DOMAIN, client_count).await;

        let logged_in = Arc::new(AtomicUsize::new(0));
        let mut logins = JoinSet::new();
        for guest in 1..=client_count {
            let config = cluster.endpoints.client_config(&account_jid(&format!("guest-{guest}")), MANAGER_A);
            logins.spawn(log_in_with_retries(config, logged_in.clone()));
        }
        let login_queue_peak = wait_for_required_event("some logins wait for admission", async || {
            let peak =
                http::fetch_metric(cluster.managers[MANAGER_A].http_address, "xmpp_server_logins_waiting_peak").await;
            peak.filter(|most| *most > 0)
        });
        let existing_traffic = async {
            let mut messages = 0;
            loop {
                let before = logged_in.load(Relaxed);
                if before == client_count {
                    break messages;
                }
                send_until_delivered(&mut romeo, &mut juliet).await;
                messages += 1;
                wait_until("another client to log in", async || logged_in.load(Relaxed) > before).await;
            }
        };
        let (peak, messages) = tokio::join!(login_queue_peak, existing_traffic);
        println!("{messages} messages were delivered while {client_count} clients logged in; up to {peak} were queued");
        logins.shutdown().await;
    });
}

/// Retries until the login succeeds, and returns the connected client.
async fn log_in_with_retries(config: Config, logged_in: Arc<AtomicUsize>) -> TestClient {
    /// The delay before a retry, as in a client that is told to try again later.
    const RETRY_DELAY: Duration = Duration::from_secs(1);
    let mut guest = TestClient::new("a guest", config);
    while guest.try_log_in().await.is_err() {
        tokio::time::sleep(RETRY_DELAY).await;
    }
    logged_in.fetch_add(1, Relaxed);
    guest
}

/// Fault F22. A connection manager near its memory limit refuses new logins. Existing sessions continue, and new
/// clients log in at another manager.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f22_low_memory_refuses_new_logins_and_keeps_existing_sessions() {
    /// Memory headroom, more than the first sessions need.
    const MEMORY_HEADROOM_BYTES: u64 = 4 * 1024 * 1024;
    /// The sessions are divided among several accounts, because an account may have at most 64.
    const ACCOUNT_COUNT: usize = 20;
    let mut cluster = Cluster::start().await;
    add_test_accounts(&cluster).await;
    let manager = &mut cluster.managers[MANAGER_A];
    let memory_limit = (manager.process.anonymous_memory_bytes() + MEMORY_HEADROOM_BYTES) / 9 * 10;
    manager.process_options.environment.push(("VESTA_LIMITS_MEMORY".into(), format!("{memory_limit} B")));
    manager.process.terminate().await;
    manager.restart();
    manager.wait_until_ready().await;
    let mut romeo = online_client(&cluster, "romeo", "orchard", MANAGER_A).await;
    let mut juliet = online_client(&cluster, "juliet", "balcony", MANAGER_A).await;

    for guest in 0..ACCOUNT_COUNT {
        cluster.endpoints.add_user(&account_jid(&format!("guest-{guest}"))).await;
    }
    let mut guests = Vec::new();
    let refusal = loop {
        let account = account_jid(&format!("guest-{}", guests.len() % ACCOUNT_COUNT));
        let config = cluster.endpoints.client_config(&format!("{account}/{}", guests.len()), MANAGER_A);
        let mut guest = TestClient::new("a guest", config);
        match guest.try_log_in().await {
            Ok(()) => guests.push(guest),
            Err(error) => break error.to_string(),
        }
    };
    println!("after {} guests: {refusal}", guests.len());
    assert!(refusal.contains("resource-constraint"), "{refusal}");
    let refused =
        http::fetch_metric(cluster.managers[MANAGER_A].http_address, "xmpp_server_limits_total{limit=\"Memory\"}")
            .await;
    assert!(refused > Some(0), "the login was not refused by the memory limit");
    send_until_delivered(&mut romeo, &mut juliet).await;
    send_until_delivered(guests.last_mut().expect("some guests logged in"), &mut juliet).await;
    let mut elsewhere = online_client(&cluster, "tybalt", "street", MANAGER_B).await;
    send_until_delivered(&mut elsewhere, &mut juliet).await;
}

/// Limits a process to the memory that it already has, so that the kernel kills it when it allocates more. Returns its
/// new control group.
fn cap_memory_at_current_use(process: u32) -> PathBuf {
    // The paths for cgroup v1 and v2.
    let [first, second] = ["/sys/fs/cgroup/memory", "/sys/fs/cgroup"].map(Path::new);
    let (groups, limit) = if first.exists() { (first, "memory.limit_in_bytes") } else { (second, "memory.max") };
    let group = groups.join("vesta-test");
    fs::create_dir_all(&group).expect("the run is invalid: no control group can be made");
    // Memory that the process already has stays charged to its previous control group.
    for (file, value) in [(limit, "4096"), ("cgroup.procs", &process.to_string())] {
        fs::write(group.join(file), value).expect("the run is invalid: memory can't be limited");
    }
    group
}

/// Fault F22. A router that runs out of memory is killed, and the cluster continues as after any other crash (fault
/// F2).
#[test]
#[ignore = "makes a control group on this machine; needs PostgreSQL, root: by hand"]
fn f22_cluster_continues_after_a_router_runs_out_of_memory() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = start_cluster_with_users().await;
        let group = cap_memory_at_current_use(cluster.routers[FAULTY_ROUTER].process.id());
        let output =
            with_timeout("a router to run out of memory", Box::pin(log_in_until_router_exits(&mut cluster))).await;
        let status = cluster.routers[FAULTY_ROUTER].process.wait_for_exit().await;
        assert!(status.signal().is_some(), "{status}: {output}");
        fs::remove_dir(group).expect("the control group is empty");
        send_until_delivered(&mut romeo, &mut juliet).await;

        cluster.routers[FAULTY_ROUTER].restart();
        cluster.wait_until_ready().await;
        // After this kill, a quorum needs the restarted router.
        cluster.routers[0].process.kill().await;
        send_until_delivered(&mut juliet, &mut romeo).await;
    });
}

/// A file system in an image file, for simulating power loss.
struct Disk {
    image: PathBuf,
    mount_point: PathBuf,
}

impl Disk {
    /// Moves the Raft log of a stopped router onto a new disk.
    async fn create_for_router(router: &Node) -> Self {
        let mount_point = router.data_directory().join("raft");
        let image = router.data_directory().join("disk");
        let line = "truncate -s 256M \"$2\"; mkfs.ext4 -q -F \"$2\"; mv \"$1\" \"$1.old\"; mkdir \"$1\"";
        run_shell(line, &[&mount_point, &image]).await;
        let disk = Self { image, mount_point };
        disk.mount().await;
        run_shell("cp -a --sparse=always \"$1.old/.\" \"$1\"; sync --file-system \"$1\"", &[&disk.mount_point]).await;
        disk
    }

    /// Mounts the image with direct I/O, bypassing the outer file system's cache. The image then holds only what the
    /// inner file system has written out.
    async fn mount(&self) {
        let line = "mount \"$(losetup --find --show --direct-io=on \"$2\")\" \"$1\"";
        run_shell(line, &[&self.mount_point, &self.image]).await;
    }

    /// Remounts the disk with the contents that it had when the power failed. Its router must already be killed.
    async fn lose_power(&self) {
        // Copy the image while the newest writes are still only in memory, because unmounting would flush them.
        let line = "cp --sparse=always \"$2\" \"$2.kept\"; device=$(findmnt -no SOURCE \"$1\"); umount \"$1\"; losetup -d \"$device\"; \
                    mv \"$2.kept\" \"$2\"";
        run_shell(line, &[&self.mount_point, &self.image]).await;
        self.mount().await;
    }
}

/// Fault F16. One router loses power, then all of them at once. Every acknowledged write is still on their disks.
#[test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full faults"]
fn f16_nothing_acknowledged_is_lost_when_the_power_fails() {
    sandbox::run(async {
        let (database, url) = postgres::Server::start().await;
        let mut cluster = Cluster::start_on_database(&Options::default(), &url).await;
        let mut disks = Vec::new();
        for router in &mut cluster.routers {
            router.process.terminate().await;
            disks.push(Disk::create_for_router(router).await);
            router.restart();
            router.wait_until_ready().await;
        }
        cluster.wait_until_ready().await;
        let cut_power = async |testbed: &mut Testbed, routers: usize| {
            let without_power = testbed.cluster.routers.iter_mut().zip(&disks).take(routers);
            let mut powered_off = without_power.collect::<Vec<_>>();
            for (router, _) in &mut powered_off {
                router.process.kill().await;
            }
            for (router, disk) in powered_off {
                disk.lose_power().await;
                router.restart();
            }
            testbed.cluster.wait_until_ready().await;
        };
        run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &[1, 3], cut_power).await;
    });
}
