//! The `relay` command: a bare relay that serves as the baseline. It is a separate process, so its resource use can be
//! measured like a server's.

use std::net::SocketAddr;
use std::num::NonZeroUsize;

use clap::Args;
use tokio::net::TcpListener;

use crate::error::Error;
use crate::relay::serve;

/// Arguments of the `relay` command.
#[derive(Debug, Args)]
pub struct RelayCommand {
    /// Address to listen on.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:5299")]
    listen: SocketAddr,
    /// Number of worker threads. Default: one per core, like a server.
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
}

impl RelayCommand {
    /// Runs the relay until the process is interrupted.
    pub fn run(&self) -> Result<(), Error> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        if let Some(threads) = self.threads {
            builder.worker_threads(threads.get());
        }
        let runtime = builder.enable_all().build().map_err(Error::system("a runtime"))?;
        runtime.block_on(async {
            let listener = TcpListener::bind(self.listen).await.map_err(Error::system("the address to listen on"))?;
            eprintln!("relaying on {}", self.listen);
            tokio::select! {
                served = serve(listener) => served,
                ended = tokio::signal::ctrl_c() => ended.map_err(Error::system("signals")),
            }
        })
    }
}
