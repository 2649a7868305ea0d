//! Runs a server process that a test can watch and signal, and that is killed on drop.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

use crate::network::Host;
use crate::with_timeout;

/// The host, environment variables and binary that a process starts with.
#[derive(Clone, Debug, Default)]
pub struct ProcessOptions {
    /// A host of a virtual network, or `None` for the test's own.
    pub host: Option<Host>,
    /// The process's environment variables.
    pub environment: Vec<(String, String)>,
    /// Another build of the server, or `None` for the build under test.
    pub program: Option<PathBuf>,
}

/// A background process that is killed on drop. If the test has failed by then, the tail of its log is printed.
pub struct Process {
    name: String,
    child: Child,
    log_path: PathBuf,
}

/// How long `drop` waits for the killed process to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of log lines that a failed test prints.
const LOG_TAIL_LINES: usize = 60;

/// The directory `target/PROFILE`, which has the binaries and examples that were built with the tests.
///
/// # Panics
/// The test does not run from Cargo's build directory.
pub fn profile_directory() -> PathBuf {
    let test_binary = std::env::current_exe().expect("a test runs from a file");
    let build = test_binary.ancestors().find(|directory| directory.ends_with("build"));
    build.and_then(Path::parent).expect("Cargo keeps tests below target/PROFILE/build").to_owned()
}

/// The path of the `vesta` binary: `VESTA_TEST_BINARY` if set, otherwise the one that was built with the tests.
///
/// # Panics
/// The binary is missing. The message says how to build it.
pub fn vesta_binary_path() -> PathBuf {
    if let Some(path) = std::env::var_os("VESTA_TEST_BINARY") {
        return path.into();
    }
    let path = profile_directory().join("vesta");
    assert!(path.exists(), "there is no {}: build it with `cargo build`, or run tests/run", path.display());
    path
}

/// A program that Debian installs in `/usr/sbin`, which is not in every user's `PATH`.
pub fn system_program(name: &str) -> PathBuf {
    Some(Path::new("/usr/sbin").join(name)).filter(|path| path.exists()).unwrap_or_else(|| name.into())
}

/// A command that inherits none of the server's settings from the environment.
fn build_command(program: &Path, arguments: &[&str], options: &ProcessOptions) -> Command {
    let mut command = match &options.host {
        Some(host) => Command::from(host.command(program.to_str().expect("a plain path"))),
        None => Command::new(program),
    };
    for (name, _) in std::env::vars_os()
        .filter(|(name, _)| ["VESTA_", "OTEL_"].iter().any(|it| name.to_string_lossy().starts_with(it)))
    {
        command.env_remove(name);
    }
    command.args(arguments).envs(options.environment.iter().cloned()).kill_on_drop(true);
    command
}

impl Process {
    /// Starts `vesta` with `arguments`, appending its output to `log`.
    ///
    /// # Panics
    /// The process cannot be started.
    pub fn start(name: &str, arguments: &[&str], log: &Path, options: &ProcessOptions) -> Self {
        let program = options.program.clone().unwrap_or_else(vesta_binary_path);
        Self::start_program(name, &program, arguments, log, options)
    }

    /// As [`Process::start`], with another program.
    ///
    /// # Panics
    /// The process cannot be started.
    pub fn start_program(name: &str, program: &Path, arguments: &[&str], log: &Path, options: &ProcessOptions) -> Self {
        let file = File::options().create(true).append(true).open(log).expect("a log file");
        let stderr_file = file.try_clone().expect("a second handle");
        let mut command = build_command(program, arguments, options);
        let child = command.stdin(Stdio::null()).stdout(file).stderr(stderr_file).spawn();
        let child = child.unwrap_or_else(|error| panic!("{name} can't be started: {error}"));
        Self { name: name.to_owned(), child, log_path: log.to_owned() }
    }

    /// The process id.
    ///
    /// # Panics
    /// The process has exited and been reaped.
    pub fn id(&self) -> u32 {
        self.child.id().expect("a process that runs")
    }

    /// Kills the process (SIGKILL) and waits until it has exited.
    ///
    /// # Panics
    /// The signal cannot be sent.
    pub async fn kill(&mut self) {
        with_timeout("the end of a killed process", self.child.kill()).await.expect("the test may kill its own child");
    }

    /// Sends a signal: `TERM`, `STOP`, `CONT`.
    ///
    /// # Panics
    /// The signal cannot be sent.
    pub async fn signal(&self, signal: &str) {
        // Use the shell's built-in `kill`, because not every machine has the program.
        let line = format!("kill -{signal} {}", self.id());
        let status = Command::new("sh").args(["-c", &line]).status().await.expect("sh runs");
        assert!(status.success(), "{line} failed");
    }

    /// Sends SIGTERM and waits for the process to exit.
    ///
    /// # Panics
    /// The process does not exit.
    pub async fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM").await;
        self.wait_for_exit().await
    }

    /// Waits for the process to exit.
    ///
    /// # Panics
    /// The process does not exit.
    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        with_timeout(&format!("the end of {}", self.name), self.child.wait())
            .await
            .expect("the child process can be awaited")
    }

    /// Whether the process is still running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// The process's output so far.
    pub fn read_log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log_path).unwrap_or_default()).into_owned()
    }

    /// Waits until the process's log contains `text`.
    ///
    /// # Panics
    /// The process exits first.
    pub async fn wait_for_log(&mut self, text: &str) {
        crate::poll_until(&format!("{} to log {text:?}", self.name), async || {
            let is_running = self.is_running();
            let has_logged = self.read_log().contains(text);
            assert!(is_running || has_logged, "{} has ended:\n{}", self.name, self.read_log());
            has_logged.then_some(())
        })
        .await;
    }

    /// Resident memory in bytes.
    ///
    /// # Panics
    /// There is no `/proc`, or the process has ended.
    pub fn resident_bytes(&self) -> u64 {
        self.read_memory_bytes("VmRSS")
    }

    /// Anonymous resident memory in bytes, which excludes file-backed pages.
    ///
    /// # Panics
    /// There is no `/proc`, or the process has ended.
    pub fn anonymous_memory_bytes(&self) -> u64 {
        self.read_memory_bytes("RssAnon")
    }

    fn read_memory_bytes(&self, kind: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id())).expect("the process runs");
        let line = status.lines().find_map(|line| line.strip_prefix(kind)?.strip_prefix(':'));
        let kibibytes: u64 = line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok()).expect("a number");
        kibibytes * 1024
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.read_log();
            let lines: Vec<_> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
            eprintln!("--- the end of the log of {} ---\n{}", self.name, tail.join("\n"));
        }
        // Wait for the process to exit: its directory is removed next, and it may still write there.
        let _ = self.child.start_kill();
        for _ in 0..EXIT_TIMEOUT.as_millis() {
            if !self.is_running() {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct Output {
    /// The exit code, or `None` if a signal ended the process.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Output {
    /// Standard output of a command that succeeded.
    ///
    /// # Panics
    /// The command failed.
    pub fn expect_success(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.stdout
    }
}

/// Runs `vesta` with `arguments` to completion, with `input` as its standard input.
///
/// # Panics
/// The process cannot be started or does not exit.
pub async fn run_vesta(arguments: &[&str], input: &str) -> Output {
    run_vesta_with_env(&[], arguments, input).await
}

/// As [`run_vesta`], with environment variables.
///
/// # Panics
/// The process cannot be started or does not exit.
pub async fn run_vesta_with_env(variables: &[(&str, &str)], arguments: &[&str], input: &str) -> Output {
    let mut command = build_command(&vesta_binary_path(), arguments, &ProcessOptions::default());
    command.envs(variables.iter().copied());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("vesta starts");
    let mut stdin = child.stdin.take().expect("the stream is piped");
    // A command that does not read its input may already have closed the pipe.
    let _ = stdin.write_all(input.as_bytes()).await;
    drop(stdin);
    let output = with_timeout(&format!("vesta {}", arguments.join(" ")), child.wait_with_output()).await;
    let output = output.expect("the child process can be awaited");
    Output {
        code: output.status.code(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// Runs a program other than `vesta` to completion, and returns its standard output.
///
/// # Panics
/// The program cannot be started or exits with an error.
pub async fn run_program(program: impl AsRef<Path>, arguments: &[&str]) -> String {
    let output =
        build_command(program.as_ref(), arguments, &ProcessOptions::default()).stdin(Stdio::null()).output().await;
    let output = output.unwrap_or_else(|error| panic!("cannot start {}: {error}", program.as_ref().display()));
    assert!(
        output.status.success(),
        "{arguments:?}: {}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Starts a Node.js script from `tests/node`.
pub async fn start_node_script(script: &str, arguments: &[&str], log: &Path, options: &ProcessOptions) -> Process {
    let directory = run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/node/install"), &[]).await;
    let path = format!("{}/{script}", directory.trim());
    Process::start_program(script, Path::new("node"), &[&[path.as_str()], arguments].concat(), log, options)
}
