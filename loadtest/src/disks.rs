//! Reads the bytes written to this machine's disks from their own counters (`/sys/block`).
//!
//! The kernel also counts writes per process (`write_bytes` in `/proc/PID/io`), but that counter charges the whole
//! folio that a write dirties: up to 2 MiB for one 8 KiB page of PostgreSQL's write-ahead log.

use std::fs;
use std::path::Path;

/// The unit of the disks' counters.
const SECTOR_BYTES: u64 = 512;

/// Bytes written to all disks since boot, or 0 if the system does not report them. Unsynced writes are counted later or
/// never.
pub fn written_bytes() -> u64 {
    let Ok(disks) = fs::read_dir("/sys/block") else { return 0 };
    disks.flatten().filter_map(|disk| disk_written_bytes(&disk.path())).sum()
}

/// Bytes written to a disk. Returns `None` for virtual devices: software-joined partitions, RAM disks and loop files.
fn disk_written_bytes(disk: &Path) -> Option<u64> {
    if !disk.join("device").exists() {
        return None;
    }
    let stat = fs::read_to_string(disk.join("stat")).ok()?;
    Some(sectors_written(&stat)? * SECTOR_BYTES)
}

/// Parses the number of sectors written, which is the seventh field of a disk's `stat` file.
fn sectors_written(stat: &str) -> Option<u64> {
    stat.split_whitespace().nth(6)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sectors_written_are_parsed_from_disk_stats() {
        assert_eq!(
            sectors_written(" 1646467 23583 91720642 2244174 3253345 361973 319365672 3990337 0\n"),
            Some(319_365_672)
        );
        assert_eq!(sectors_written("1 2 3"), None);
    }

    #[test]
    fn path_without_a_device_has_no_write_count() {
        assert_eq!(disk_written_bytes(Path::new("/nowhere")), None);
    }
}
