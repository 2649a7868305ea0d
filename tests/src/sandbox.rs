//! Runs a test in its own Linux namespaces. Its network, mounts and processes are invisible outside and are removed however the test ends.
//! The test can therefore cut network links and fill disks without leaving anything behind.
//!
//! `unshare` starts a second process of the test program in the namespaces, and that process runs the test. It cannot reach the shared
//! database server, so it starts its own with [`crate::postgres::Server`].
//!
//! This requires root or sudo without a password prompt. `tests/run` makes sure that sudo does not prompt.

use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::deployment;

/// The environment variable that is set for the process inside the sandbox.
const INSIDE: &str = "VESTA_TEST_SANDBOX";

/// The sandbox's init process. It reaps orphans and mounts a private directory for the names of network namespaces.
const INIT: &str = "mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link set lo up && \"$@\" 2>&1; exit $?";

/// Runs a test to completion in the sandbox.
///
/// # Panics
/// The test panics, or the namespaces cannot be created.
pub fn run(test: impl Future<Output = ()>) {
    if std::env::var_os(INSIDE).is_some() {
        return crate::run(test);
    }
    let thread = std::thread::current();
    let name = thread.name().expect("the test runner names each thread after its test");
    crate::run(async {
        prove_allowed().await;
        let _turn = deployment::turn().await;
        let own = std::env::current_exe().expect("a test runs from a file");
        let mut command = unshare(own.to_str().expect("a plain path"));
        command.args([name, "--exact", "--include-ignored", "--nocapture"]).env(INSIDE, "1");
        let mut child = command.stdout(Stdio::piped()).spawn().expect("unshare has run before");
        let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            println!("{line}");
        }
        let status = child.wait().await.expect("it can be waited for");
        assert!(status.success(), "{name} has failed in its sandbox: see above");
    });
}

/// Panics unless namespaces and nftables are available, because a test that cannot run must not pass.
async fn prove_allowed() {
    let tried = unshare("nft").args(["list", "ruleset"]).output().await;
    let tried = tried.expect("unshare and, without root, sudo are installed");
    let [said, errors] = [tried.stdout, tried.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(
        tried.status.success(),
        "this test needs namespaces and nftables of its own: run it as root or after `sudo -v`, where they are allowed \
         ({said}{errors})"
    );
}

fn unshare(program: &str) -> Command {
    let mut command = match is_root() {
        true => Command::new("unshare"),
        false => {
            let mut sudo = Command::new("sudo");
            sudo.args(["--non-interactive", "--preserve-env", "unshare"]);
            sudo
        }
    };
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.args(["sh", "-c", INIT, "sh", program]).kill_on_drop(true);
    command
}

fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
