//! `vesta idle`: keeps a container alive without a server, for the commands that `kubectl exec` runs in it.

use crate::command::common::{Failure, RunArguments, build_runtime, io_failure, output, spool};
use crate::compose::make_directory;
use crate::config::record::Record;
use crate::config::{environment, load};
use crate::signals;

pub(crate) fn run(RunArguments { data, config }: &RunArguments) -> Result<(), Failure> {
    make_directory(data)?;
    spool::remove_abandoned(data);
    if config.is_some() {
        let settings = load(config.as_deref(), environment())?;
        Record::new(&settings, data).and_then(|record| record.write()).map_err(io_failure(data))?;
    }
    output::print_line("No server runs here. This process waits for SIGTERM.");
    build_runtime(1)?.block_on(signals::wait_for_stop());
    Ok(())
}
