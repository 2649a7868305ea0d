//! The API for compiling extensions into a custom `vesta` binary. `src/example-extension` is a complete example.

use std::process::ExitCode;

pub use async_trait::async_trait;
pub use mimalloc::MiMalloc;
pub use {
    prometheus_client, vesta_admin as admin, vesta_engine as engine, vesta_management as management, vesta_xmpp as xmpp,
};

use crate::command::Command;
use crate::config::extensions::{DynExtension, INSTALLED_EXTENSIONS, installed_extensions};
pub use crate::config::extensions::{Extension, Metrics};

/// Builds and runs the `vesta` command line with extensions added.
#[derive(Default)]
pub struct Builder(Vec<Box<dyn DynExtension>>);

impl Builder {
    /// Adds an extension. Its hooks run after those of the built-in modules that have the same order.
    #[must_use]
    pub fn with(mut self, extension: impl Extension) -> Self {
        self.0.push(Box::new(extension));
        self
    }

    /// Runs the command that the process's arguments name. Call it once, from `main`.
    pub fn run(self) -> ExitCode {
        let is_first_set_up = INSTALLED_EXTENSIONS.set(self.0).is_ok()
            && rustls::crypto::aws_lc_rs::default_provider().install_default().is_ok();
        if !is_first_set_up {
            eprintln!("vesta: the server, or a TLS provider, was set up twice in this process");
            return ExitCode::FAILURE;
        }
        vesta_admin::registry::extend(|commands| {
            installed_extensions().iter().for_each(|it| it.add_commands(commands))
        });
        vesta_admin::registry::extend_modules(|declarations| {
            installed_extensions().iter().for_each(|it| it.add_declarations(declarations))
        });
        match Command::run_from_arguments() {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => {
                failure.print();
                failure.exit_code()
            }
        }
    }
}
