//! Standard input and output in place of files, which the command line names as `-`.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::Duration;

use vesta_import_export::tarball::Stream;

use super::{Failure, output, spool};

const INPUT_REMEDY: &str = "redirect a file to it, and give `kubectl exec` or `docker exec` -i without -t";
const BUFFER_BYTES: usize = 64 << 10;
/// How many bytes beyond a size limit are read, so that the caller can tell that the input is too large.
const EXCESS_BYTES: u64 = 4;
/// How long a write may block before the command ends itself. When `kubectl exec` disconnects, containerd stops reading
/// but keeps the pipe open, and the image has no `kill` with which an operator could end the command.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn is_dash(path: &Path) -> bool {
    path.as_os_str() == "-"
}

pub(crate) fn input_failure(reason: io::Error) -> Failure {
    Failure::Io { what: "cannot read standard input".into(), reason }
}

pub(crate) fn output_failure(reason: io::Error) -> Failure {
    Failure::Io { what: "cannot write to standard output".into(), reason }
}

/// Standard input. A terminal is refused, because it alters and echoes the data.
pub(crate) fn raw_input() -> Result<io::Stdin, Failure> {
    if io::stdin().is_terminal() {
        return Err(Failure::Usage(format!("standard input is a terminal; {INPUT_REMEDY}")));
    }
    Ok(io::stdin())
}

/// Standard input, decompressed.
pub(crate) fn open_input() -> Result<Stream, Failure> {
    Stream::new(raw_input()?).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => Failure::Usage(format!("standard input is empty; {INPUT_REMEDY}")),
        _ => input_failure(error),
    })
}

/// Reads one small file from standard input. The result has more than `limit` bytes if the input is too large.
pub(crate) fn read_input(limit: usize, is_csv: bool) -> Result<Vec<u8>, Failure> {
    let mut stream = open_input()?;
    if stream.is_archive {
        return Err(Failure::Usage("standard input is a tar archive; send the file itself".into()));
    }
    let mut bytes = Vec::new();
    stream.by_ref().take(limit as u64 + EXCESS_BYTES).read_to_end(&mut bytes).map_err(input_failure)?;
    if is_csv && !stream.is_compressed && bytes.len() <= limit {
        check_last_line(&bytes)?;
    }
    Ok(bytes)
}

/// Refuses piped CSV that does not end with a line break. CSV has no end marker, and a row that a broken pipe has cut
/// short would give an account only a part of its password.
pub(crate) fn check_last_line(text: &[u8]) -> Result<(), Failure> {
    let status = rustix::fs::fstat(io::stdin());
    let is_file = status.is_ok_and(|it| rustix::fs::FileType::from_raw_mode(it.st_mode).is_file());
    // The zero is the second byte of a line break in UTF-16.
    let ends_with_line_break = matches!(text, [.., b'\n' | b'\r'] | [.., b'\n' | b'\r', 0]);
    if is_file || ends_with_line_break {
        return Ok(());
    }
    Err(Failure::Usage(
        "standard input ends within a line, so it may be truncated; end it with a line break, or send it through gzip"
            .into(),
    ))
}

/// Reserves standard output for data: from now on, messages go to standard error.
pub(crate) fn reserve_output() -> Result<(), Failure> {
    if io::stdout().is_terminal() {
        return Err(Failure::Usage(
            "standard output is a terminal; redirect it to a file, and do not give `kubectl exec` or `docker exec` -t"
                .into(),
        ));
    }
    output::divert_to_stderr();
    Ok(())
}

/// Writes data to standard output. A closed or stalled pipe is an error.
pub(crate) fn write_output<T>(write: impl FnOnce(&mut dyn Write) -> Result<T, Failure>) -> Result<T, Failure> {
    reserve_output()?;
    let file = io::stdout().as_fd().try_clone_to_owned().map_err(output_failure)?.into();
    let (events, receiver) = mpsc::sync_channel(2);
    std::thread::scope(|scope| {
        scope.spawn(move || exit_on_stall(&receiver));
        let mut buffer = BufWriter::with_capacity(BUFFER_BYTES, WatchedOutput { file, events });
        let outcome = write(&mut buffer).and_then(|value| buffer.flush().map(|()| value).map_err(output_failure));
        // Discard the buffer without flushing it. After a failure, it may hold the end marker that a dropped ZIP writer
        // adds, which would make the incomplete output look complete.
        drop(buffer.into_parts());
        outcome
    })
}

pub(crate) fn copy_to_output(mut content: impl Read) -> Result<(), Failure> {
    write_output(|out| io::copy(&mut content, out).map(drop).map_err(output_failure))
}

/// Standard output that sends an event before and after each write, so that `exit_on_stall` can time the write.
struct WatchedOutput {
    file: File,
    events: SyncSender<()>,
}

impl Write for WatchedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.events.send(()).map_err(io::Error::other)?;
        let outcome = self.file.write(&bytes[..bytes.len().min(BUFFER_BYTES)]);
        self.events.send(()).map_err(io::Error::other)?;
        outcome
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Ends the process if a write's second event does not follow its first within `STALL_TIMEOUT`.
fn exit_on_stall(events: &Receiver<()>) {
    while events.recv().is_ok() {
        if events.recv_timeout(STALL_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            output::print_error_line(
                "vesta: nothing has read standard output for a minute, so the output is incomplete",
            );
            spool::exit(1);
        }
    }
}

/// Reads at most a few bytes more than `limit`, so that the caller can detect and refuse a larger file.
pub(crate) fn read_file(path: &Path, limit: usize) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(limit as u64 + EXCESS_BYTES).read_to_end(&mut bytes))
        .map_err(super::io_failure(path))?;
    Ok(bytes)
}
