//! Runs a test in its own Linux namespaces. Its network, mounts and processes are invisible outside and are removed
//! however the test ends. The test can therefore cut network links and fill disks without leaving anything behind.
//!
//! `unshare` starts a second process of the test program in the namespaces, and that process runs the test. It cannot
//! reach the shared database server, so it starts its own with [`crate::postgres::Server`].
//!
//! This requires root or sudo without a password prompt. `tests/run` makes sure that sudo does not prompt.

use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::deployment;

/// The environment variable that is set for the process inside the sandbox.
const SANDBOX_VARIABLE: &str = "VESTA_TEST_SANDBOX";

/// The sandbox's init process. It reaps orphans and mounts a private directory for the names of network namespaces.
const INIT_SCRIPT: &str =
    "mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link set lo up && \"$@\" 2>&1; exit $?";

/// Runs a test to completion in the sandbox.
///
/// # Panics
/// The test panics, or the namespaces cannot be created.
pub fn run(test: impl Future<Output = ()>) {
    if std::env::var_os(SANDBOX_VARIABLE).is_some() {
        return crate::run_async_test(test);
    }
    let thread = std::thread::current();
    let name = thread.name().expect("the test runner names each thread after its test");
    crate::run_async_test(async {
        assert_namespaces_available().await;
        let _permit = deployment::acquire_cluster_permit().await;
        let test_binary = std::env::current_exe().expect("a test runs from a file");
        let mut command = unshare_command(test_binary.to_str().expect("a plain path"));
        command.args([name, "--exact", "--include-ignored", "--nocapture"]).env(SANDBOX_VARIABLE, "1");
        let mut child = command.stdout(Stdio::piped()).spawn().expect("unshare has run before");
        let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            println!("{line}");
        }
        let status = child.wait().await.expect("the child process can be awaited");
        assert!(status.success(), "{name} has failed in its sandbox: see above");
    });
}

/// Panics unless namespaces and nftables are available, because a test that cannot run must not pass.
async fn assert_namespaces_available() {
    let output = unshare_command("nft").args(["list", "ruleset"]).output().await;
    let output = output.expect("unshare and, without root, sudo are installed");
    let [stdout, errors] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(
        output.status.success(),
        "this test needs namespaces and nftables of its own: run it as root or after `sudo -v`, where they are allowed \
         ({stdout}{errors})"
    );
}

fn unshare_command(program: &str) -> Command {
    let mut command = if is_root() {
        Command::new("unshare")
    } else {
        let mut sudo = Command::new("sudo");
        sudo.args(["--non-interactive", "--preserve-env", "unshare"]);
        sudo
    };
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.args(["sh", "-c", INIT_SCRIPT, "sh", program]).kill_on_drop(true);
    command
}

fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
