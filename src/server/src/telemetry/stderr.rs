//! Buffers log lines in front of stderr.
//!
//! Writes to stderr can block when a disk stalls or a log collector stops reading. A blocked router would lose its
//! leaderships and its links, so a dedicated thread writes the lines. Only errors are written synchronously, because
//! the process may be about to exit.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use prometheus_client::metrics::counter::Counter;
use tracing::{Level, Metadata};
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::writer::MakeWriterExt;

/// The maximum number of queued lines. Further lines are dropped and counted.
const QUEUED_LINES_MAX: usize = 8_192;

static IS_QUIET: AtomicBool = AtomicBool::new(false);

/// While this is on, stderr gets only warnings, errors and the progress of migrations. The console and OTLP still get
/// every line.
pub(crate) fn set_quiet(is_quiet: bool) {
    IS_QUIET.store(is_quiet, Ordering::Relaxed);
}

fn is_shown(event: &Metadata<'_>) -> bool {
    !IS_QUIET.load(Ordering::Relaxed)
        || *event.level() <= Level::WARN
        || event.target().starts_with(super::MIGRATIONS_TARGET)
}

/// Returns the log writer, and a guard that flushes the remaining lines within about a second when it is dropped.
pub(super) fn non_blocking_writer(
    dropped: Counter,
) -> (impl for<'writer> MakeWriter<'writer> + Send + Sync, WorkerGuard) {
    let (queue, guard) = QueuedWriter::new(io::stderr(), dropped);
    // Errors go straight to stderr, and all other lines through the queue.
    let errors = io::stderr.with_max_level(Level::ERROR);
    let all_lines = errors.or_else(move || queue.clone());
    (all_lines.with_filter(is_shown), guard)
}

/// Passes lines to the writing thread, and counts those that a full queue drops.
#[derive(Clone)]
struct QueuedWriter {
    lines: NonBlocking,
    dropped_lines: Counter,
}

impl QueuedWriter {
    fn new(destination: impl Write + Send + 'static, dropped_lines: Counter) -> (Self, WorkerGuard) {
        let builder = NonBlockingBuilder::default().buffered_lines_limit(QUEUED_LINES_MAX).thread_name("stderr");
        let (lines, guard) = builder.lossy(true).finish(destination);
        (Self { lines, dropped_lines }, guard)
    }
}

impl Write for QueuedWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let written = self.lines.write(line);
        let dropped = self.lines.error_counter().dropped_lines() as u64;
        // The queue reports a running total, so the metric is raised to it.
        self.dropped_lines.inner().fetch_max(dropped, Ordering::Relaxed);
        written
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn each_line_is_written_or_counted_as_dropped_with_a_slow_reader() {
        const LINE: &[u8] = &[b'.'; 100];
        let (mut reader, writer) = io::pipe().expect("a pipe");
        let dropped = Counter::default();
        let (mut queue, guard) = QueuedWriter::new(writer, dropped.clone());
        (0..4 * QUEUED_LINES_MAX).for_each(|_| queue.write_all(LINE).expect("a lossy write never fails"));
        assert!(dropped.get() > 0);
        let mut written_bytes = vec![0; (4 * QUEUED_LINES_MAX - dropped.get() as usize) * LINE.len()];
        reader.read_exact(&mut written_bytes).expect("the lines that were not dropped are written");
        drop((queue, guard));
        assert_eq!(reader.read(&mut written_bytes).expect("end of file"), 0);
    }
}
