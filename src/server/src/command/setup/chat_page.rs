//! `vesta chat-page …`: installs the files of the web chat page.

use std::path::PathBuf;

use clap::Subcommand;

use crate::chat_page::{DEFAULT_DIRECTORY, Release};
use crate::command::common::{Failure, build_runtime, output, stdio};

#[derive(Debug, Subcommand)]
pub enum ChatPageAction {
    /// Download the pinned release of Converse.js, verify it and unpack it. A running server needs no restart.
    Install {
        /// Where to put the files: `chat` in the data directory, or `web.chat_directory`.
        #[arg(long, default_value = DEFAULT_DIRECTORY, value_name = "DIR")]
        directory: PathBuf,
        /// Use this copy of the release's archive instead of downloading it. `-` is standard input.
        #[arg(long, value_name = "FILE")]
        archive: Option<PathBuf>,
    },
}

impl ChatPageAction {
    pub fn run(self) -> Result<(), Failure> {
        let ChatPageAction::Install { directory, archive } = self;
        let release = Release::pinned();
        let failed = |what: String| move |reason| Failure::Io { what, reason };
        let archive = match archive {
            Some(path) if stdio::is_dash(&path) => {
                Release::read_archive_from(stdio::raw_input()?).map_err(stdio::input_failure)?
            }
            Some(path) => Release::read_archive(&path).map_err(failed(format!("cannot read {}", path.display())))?,
            None => build_runtime(1)?.block_on(release.download()).map_err(failed(format!(
                "cannot download {}; fetch it another way and pass it with --archive",
                release.url
            )))?,
        };
        release
            .install(&archive, &directory)
            .map_err(failed(format!("cannot install into {}", directory.display())))?;
        output::print_line(format_args!(
            "Installed Converse.js {} (MPL-2.0) in {}.",
            release.version,
            directory.display()
        ));
        Ok(())
    }
}
