//! Maps Openfire's properties to Vesta's settings. A property that is not set has Openfire's default.
//!
//! - `configuration`: the file that the import prints or writes
//! - `limit`, `plan`: restrictions, and how they are merged into an installation's run-time settings
//! - `networks`, `listeners`, `login`, `ldap`, `features`, `filter`, `services`, `room_defaults`, `peers`: the
//!   properties that carry over, by subject
//! - `leftovers`: the report on all others

mod configuration;
mod features;
mod filter;
mod ldap;
mod leftovers;
mod limit;
mod listeners;
mod login;
mod networks;
mod peers;
mod plan;
mod room_defaults;
mod services;

use toml::Table;

pub use self::configuration::Configuration;
use self::plan::Plan;
pub use self::plan::{CurrentSetting, Installation, SettingSource};
pub(super) use self::services::disabled_room_services;
use super::Import;
use super::group_tables::Groups;
use crate::Result;

/// Maps the settings that depend on no data, and stores their restrictions. This runs before accounts are
/// imported, so that no account ever exists without the restrictions, even if the import is interrupted.
pub(super) fn begin<'a>(import: &mut Import<'_>, installation: &'a dyn Installation) -> Result<Plan<'a>> {
    let schema_version = schema_version(import)?;
    let context = &import.context;
    let mut plan = Plan::new(installation, context, schema_version);
    plan.note("Certificates are not imported: set `certificate` and `key` of the host, or use [acme].");
    plan.set("hosts", vec![Table::from_iter([("domain".into(), context.domain.as_str().into())])]);
    listeners::configure(&mut plan, &context.properties);
    networks::configure(&mut plan, &context.properties);
    login::configure(&mut plan, context);
    features::configure(&mut plan, &context.properties);
    filter::configure(&mut plan, &context.properties);
    peers::configure_federation(&mut plan, import)?;
    plan.save(import.context.importer)?;
    Ok(plan)
}

/// Maps the settings that refer to accounts, groups and services, and reports every property that no code has read.
pub(super) fn finish(
    mut plan: Plan<'_>,
    import: &mut Import<'_>,
    room_services: &[String],
    groups: &Groups,
) -> Result<Configuration> {
    services::configure_rooms(&mut plan, import, room_services, groups)?;
    services::configure_pubsub(&mut plan, &import.context);
    peers::configure_components(&mut plan, import, room_services)?;
    let context = &mut import.context;
    ldap::configure_groups(&mut plan, &context.properties, groups);
    leftovers::report(&mut plan, &context.properties, &leftovers::SERVER, "");
    context.properties.report_unreadable(&mut plan.report);
    plan.finish(context.importer)
}

/// The version of Openfire's database schema, if the table `ofVersion` has it.
fn schema_version(import: &mut Import<'_>) -> Result<Option<i64>> {
    let mut version = None;
    import.for_each_row("ofversion", "versions", &["name"], |_, row| {
        if row.text("name") == "openfire" {
            version = row.number("version");
        }
        Ok(())
    })?;
    Ok(version)
}
