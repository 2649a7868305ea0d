//! The keys `administration.first_admin` and `administration.first_admin_password_file`.

use std::collections::BTreeMap;

use vesta_admin::access::FirstAdministrator;
use vesta_engine::login::Policy;

use super::{ConfigError, Settings};

fn invalid(reason: String) -> ConfigError {
    ConfigError::Invalid { key: "administration.first_admin", reason }
}

/// The first administrator, if the configuration names one. Reads no file.
pub(crate) fn parse(
    Settings { administration, hosts, .. }: &Settings,
) -> Result<Option<FirstAdministrator>, ConfigError> {
    match (&administration.first_admin, &administration.first_admin_password_file) {
        (None, None) => Ok(None),
        (Some(name), Some(file)) => FirstAdministrator::new(name, &hosts[0].domain, file.clone())
            .map(Some)
            .map_err(|error| invalid(format!("{name:?} is not an account such as admin@example.com: {error}"))),
        _ => Err(invalid("set both first_admin and first_admin_password_file, or neither".into())),
    }
}

/// Checks that the first administrator could be created under the hosts' login policies.
pub(crate) fn check(settings: &Settings, policies: &BTreeMap<String, Policy>) -> Result<(), ConfigError> {
    let Some(first) = parse(settings)? else { return Ok(()) };
    let refusal = |reason| invalid(format!("{reason}. If the account exists already, remove this setting"));
    first.read_password(policies.get(first.account.domain())).map(drop).map_err(refusal)
}
