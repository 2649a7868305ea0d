//! `page`: renders runs as one self-contained HTML page, or as Markdown tables.
//!
//! | file | subject |
//! |---|---|
//! | `document` | the whole page |
//! | `tables` | the content of the tables |
//! | `plots` | the content of the charts |
//! | `chart`, `bars` | line and bar charts as SVG |
//! | `scale` | maps values to coordinates |
//! | `latency` | converts histograms to curves |
//! | `html` | escaped text, tables |
//! | `markdown` | the tables as Markdown |

mod bars;
mod chart;
mod document;
mod html;
mod latency;
mod markdown;
mod plots;
mod scale;
mod tables;

use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;

use crate::error::Error;
use crate::runs::read_runs;

/// The arguments of the `page` command, which renders the results of runs.
#[derive(Debug, Args)]
pub struct PageCommand {
    /// Runs as lines of JSON.
    #[arg(value_name = "RUNS.jsonl", required = true)]
    runs: Vec<PathBuf>,
    /// The file to write. Default: the standard output.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Tables in Markdown instead of a page.
    #[arg(long)]
    markdown: bool,
    /// The page's title.
    #[arg(long, default_value = "Load test")]
    title: String,
}

impl PageCommand {
    /// Writes the page.
    ///
    /// # Errors
    /// A file can't be read or written, or there are no runs.
    pub fn run(&self) -> Result<(), Error> {
        let runs = read_runs(&self.runs)?;
        let text = if self.markdown {
            markdown::Markdown::new(&runs).to_string()
        } else {
            document::Document::new(&self.title, &runs).to_string()
        };
        match &self.out {
            Some(path) => std::fs::write(path, text).map_err(Error::file(path)),
            None => std::io::stdout().write_all(text.as_bytes()).map_err(Error::system("the standard output")),
        }
    }
}
