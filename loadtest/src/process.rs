//! Reads the resource usage of processes from Linux's `/proc`. A process's usage includes its descendants, such as a
//! database's worker processes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::AddAssign;
use std::path::Path;

use clap::Args;

use crate::error::Error;

/// The unit of `utime` and `stime` (USER_HZ), which is independent of the kernel's own tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

/// The processes whose resource usage is measured.
#[derive(Clone, Debug, Default, Args)]
pub struct MonitoredProcesses {
    /// A process of the server (or of its database), by its id; its child processes count too. May be given several
    /// times: the figures are sums.
    #[arg(long = "pid", value_name = "PID")]
    pids: Vec<u32>,
    /// The `administration.http` address of a Vesta router or single process, to count its SQL statements. May be given
    /// several times.
    #[arg(long, value_name = "ADDRESS")]
    metrics: Vec<SocketAddr>,
}

/// The total resource usage of the processes since they started.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ResourceUsage {
    /// Seconds of CPU in user mode.
    pub user_cpu_seconds: f64,
    /// Seconds of CPU in the kernel.
    pub system_cpu_seconds: f64,
    /// Context switches.
    pub context_switches: u64,
    /// The number of SQL statements sent, or 0 without `--metrics`.
    pub sql_statement_count: u64,
}

impl ResourceUsage {
    /// Seconds of CPU.
    pub fn cpu_seconds(&self) -> f64 {
        self.user_cpu_seconds + self.system_cpu_seconds
    }

    /// The usage since `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &ResourceUsage) -> ResourceUsage {
        ResourceUsage {
            user_cpu_seconds: self.user_cpu_seconds - earlier.user_cpu_seconds,
            system_cpu_seconds: self.system_cpu_seconds - earlier.system_cpu_seconds,
            context_switches: self.context_switches.saturating_sub(earlier.context_switches),
            sql_statement_count: self.sql_statement_count.saturating_sub(earlier.sql_statement_count),
        }
    }
}

impl AddAssign for ResourceUsage {
    fn add_assign(&mut self, other: ResourceUsage) {
        self.user_cpu_seconds += other.user_cpu_seconds;
        self.system_cpu_seconds += other.system_cpu_seconds;
        self.context_switches += other.context_switches;
        self.sql_statement_count += other.sql_statement_count;
    }
}

impl MonitoredProcesses {
    /// This process and its descendants.
    pub fn current() -> Self {
        Self { pids: vec![std::process::id()], ..Self::default() }
    }

    /// The number of listed processes, excluding descendants.
    pub fn count(&self) -> usize {
        self.pids.len()
    }

    /// The processes' total usage so far.
    ///
    /// # Errors
    /// A listed process has exited or cannot be inspected.
    pub fn usage(&self) -> Result<ResourceUsage, Error> {
        let mut sum = ResourceUsage::default();
        for address in &self.metrics {
            sum.sql_statement_count +=
                crate::statements::fetch_statement_count(*address).map_err(Error::system("the server's metrics"))?;
        }
        for pid in self.process_tree() {
            // A descendant may exit during the scan. Its usage then counts toward its parent's.
            match read_process_usage(pid) {
                Err(error) if self.pids.contains(&pid) => return Err(error),
                usage => sum += usage.unwrap_or_default(),
            }
        }
        Ok(sum)
    }

    /// The processes' memory in bytes: private memory plus their share of shared memory (PSS).
    ///
    /// # Errors
    /// As [`MonitoredProcesses::usage`].
    pub fn memory_bytes(&self) -> Result<u64, Error> {
        let mut sum = 0;
        for pid in self.process_tree() {
            match memory_bytes(pid) {
                Err(error) if self.pids.contains(&pid) => return Err(error),
                bytes => sum += bytes.unwrap_or_default(),
            }
        }
        Ok(sum)
    }

    /// The listed processes and all their descendants.
    fn process_tree(&self) -> BTreeSet<u32> {
        let mut tree = BTreeSet::new();
        let mut pending = self.pids.clone();
        while let Some(pid) = pending.pop() {
            if tree.insert(pid) {
                pending.extend(child_pids(pid));
            }
        }
        tree
    }
}

/// The children of a process. Linux lists each child under the thread that started it.
fn child_pids(pid: u32) -> Vec<u32> {
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return Vec::new() };
    let texts = tasks.flatten().filter_map(|task| std::fs::read_to_string(task.path().join("children")).ok());
    let mut children = Vec::new();
    for text in texts {
        children.extend(text.split_whitespace().filter_map(|child| child.parse::<u32>().ok()));
    }
    children
}

fn read_process_usage(pid: u32) -> Result<ResourceUsage, Error> {
    // The indexes of the CPU times among the fields that follow the process name. The last two count exited children.
    const UTIME: usize = 11;
    const STIME: usize = 12;
    const CUTIME: usize = 13;
    const CSTIME: usize = 14;
    let stat = read_proc_file(&format!("/proc/{pid}/stat"))?;
    // The process name is in parentheses, and may contain spaces.
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let seconds = |index: usize| {
        let ticks: f64 = fields.get(index).and_then(|field| field.parse().ok()).unwrap_or(0.0);
        ticks / TICKS_PER_SECOND
    };
    Ok(ResourceUsage {
        user_cpu_seconds: seconds(UTIME) + seconds(CUTIME),
        system_cpu_seconds: seconds(STIME) + seconds(CSTIME),
        context_switches: context_switches(pid)?,
        sql_statement_count: 0,
    })
}

/// The context switches of all the process's live threads.
fn context_switches(pid: u32) -> Result<u64, Error> {
    let path = format!("/proc/{pid}/task");
    let tasks = std::fs::read_dir(&path).map_err(Error::file(Path::new(&path)))?;
    // A thread may exit during the scan.
    let texts = tasks.flatten().filter_map(|task| std::fs::read_to_string(task.path().join("status")).ok());
    let mut sum = 0;
    for status in texts {
        sum += field_value(&status, "voluntary_ctxt_switches:") + field_value(&status, "nonvoluntary_ctxt_switches:");
    }
    Ok(sum)
}

fn memory_bytes(pid: u32) -> Result<u64, Error> {
    let rollup = read_proc_file(&format!("/proc/{pid}/smaps_rollup"))?;
    let pss_kib = field_value(&rollup, "Pss:");
    Ok(pss_kib * 1024)
}

/// The number in the line that begins with `name`.
pub fn field_value(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    line.split_whitespace().next().and_then(|number| number.parse().ok()).unwrap_or_default()
}

fn read_proc_file(path: &str) -> Result<String, Error> {
    std::fs::read_to_string(path).map_err(Error::file(Path::new(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_read_for_a_live_process_and_fails_for_a_missing_one() {
        assert!(MonitoredProcesses::current().memory_bytes().expect("/proc is readable") > 100 * 1024);
        assert!(MonitoredProcesses::current().usage().expect("/proc is readable").context_switches > 0);
        assert!(MonitoredProcesses { pids: vec![u32::MAX], ..MonitoredProcesses::default() }.usage().is_err());
    }

    #[test]
    fn process_tree_includes_each_child_once() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().expect("sleep is installed");
        let own = MonitoredProcesses::current();
        assert!(own.process_tree().contains(&child.id()));
        let both = MonitoredProcesses { pids: vec![std::process::id(), child.id()], ..MonitoredProcesses::default() };
        assert_eq!(both.process_tree(), own.process_tree());
        child.kill().expect("the child is running");
        child.wait().expect("the child has exited");
    }

    #[test]
    fn proc_fields_are_matched_by_their_full_name() {
        let status = "voluntary_ctxt_switches:\t12\nnonvoluntary_ctxt_switches:\t3\n";
        assert_eq!(field_value(status, "voluntary_ctxt_switches:"), 12);
        assert_eq!(field_value("Rss:   5 kB\nPss:                 7 kB\nPss_Dirty: 1 kB\n", "Pss:"), 7);
    }
}
