//! `vesta kubernetes`: the tasks that the Helm chart's Jobs run.

use clap::Subcommand;

use crate::command::common::{Failure, build_runtime, output};
use crate::kubernetes::Api;
use crate::kubernetes::secrets::{Reconciler, Spec};
use crate::kubernetes::upgrade::Plan;

#[derive(Debug, Subcommand)]
pub(crate) enum KubernetesAction {
    /// Create the release's missing Secrets, and renew its certificates.
    Secrets {
        /// The Secrets, as the chart describes them.
        #[arg(value_name = "JSON")]
        spec: Spec,
        /// Also replace the CA if a higher generation is requested, and wait until any replacement is complete.
        #[arg(long)]
        replace_ca: bool,
    },
    /// Prepare the release's workloads for new replica counts and volume sizes.
    PrepareUpgrade {
        /// The workloads, as the chart describes them.
        #[arg(value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<Plan>(text))]
        plan: Plan,
    },
}

impl KubernetesAction {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let api = Api::in_cluster()?;
        build_runtime(1)?.block_on(async {
            match self {
                Self::PrepareUpgrade { plan } => {
                    for warning in plan.run(&api).await? {
                        output::print_error_line(format_args!("vesta: warning: {warning}"));
                    }
                    Ok(())
                }
                Self::Secrets { spec, replace_ca } => {
                    let report = |line: &str| output::print_line(line);
                    Ok(Reconciler { api: &api, spec: &spec, replace_ca, report }.run_until_stopped().await?)
                }
            }
        })
    }
}
