//! Collects the built-in commands, the modules' and the extensions'.

use std::sync::OnceLock;

use vesta_management::Declarations;

use super::{access, archive, cluster, configuration, connections, extensions, identity, users};
use crate::command_registry::{Call, Command, CommandSet, Registry};
use crate::error::Result;

static EXTENSION_COMMANDS: OnceLock<fn(&mut Registry)> = OnceLock::new();

static EXTENSION_MODULES: OnceLock<fn(&mut Declarations)> = OnceLock::new();

/// Returns the command set. The first call builds it.
pub(crate) fn load() -> &'static CommandSet {
    CommandSet::get_or_init(|| {
        let mut registry = builtin_registry();
        let mut modules = Declarations::default();
        vesta_modules::declare(&mut modules);
        // The built-in modules' commands are inserted before any extension's, so all built-in commands come first.
        let builtin_count = registry.0.len() + modules.commands.len();
        if let Some(declare) = EXTENSION_MODULES.get() {
            declare(&mut modules);
        }
        for command in std::mem::take(&mut modules.commands) {
            registry.insert(command, |call: Call| call.to_module_call());
        }
        if let Some(register) = EXTENSION_COMMANDS.get() {
            register(&mut registry);
        }
        for command in &mut registry.0[..builtin_count] {
            command.is_builtin = true;
        }
        registry.find_read_only_fields();
        CommandSet { commands: registry.0, modules }
    })
}

/// Adds the declarations of a binary's own modules. Only the first call counts, and it must precede any use of the
/// registry.
pub fn extend_modules(declare: fn(&mut Declarations)) {
    EXTENSION_MODULES.get_or_init(|| declare);
}

/// The modules' declarations of their periodic jobs and of the personal data that they store.
pub fn module_declarations() -> &'static Declarations {
    &load().modules
}

/// Adds the commands of a binary's own extensions. Only the first call counts, and it must precede any use of the
/// registry.
pub fn extend(register: fn(&mut Registry)) {
    EXTENSION_COMMANDS.get_or_init(|| register);
}

/// All commands.
pub fn commands() -> &'static [Command] {
    &load().commands
}

/// The command with this name.
///
/// # Errors
/// No command has this name.
pub(crate) fn command(name: &str) -> Result<&'static Command> {
    load().command(name)
}

fn builtin_registry() -> Registry {
    let mut registry = Registry::default();
    for register in [
        users::list::register,
        users::accounts::register,
        users::rename::register,
        users::import::register,
        users::personal_data::register,
        users::rosters::register,
        users::devices::register,
        users::logins::register,
        users::conversations::register,
        connections::sessions::register,
        connections::bans::register,
        archive::register,
        cluster::analytics::register,
        cluster::status::register,
        cluster::control::register,
        cluster::jobs::register,
        cluster::nodes::register,
        cluster::problems::register,
        cluster::trace::register,
        configuration::secrets::register,
        connections::federation::register,
        configuration::domains::register,
        configuration::tenants::register,
        configuration::domain_status::register,
        configuration::certificates::register,
        configuration::checklist::register,
        configuration::setting_topics::register,
        configuration::properties::register,
        configuration::room_services::register,
        identity::ldap::register,
        identity::oidc::register,
        identity::jwt::register,
        extensions::register,
        users::account_pages::register,
        extensions::bridges::register,
        access::roles::register,
        access::second_factor::register,
    ] {
        register(&mut registry);
    }
    registry
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_registry::SCOPE_FIELDS;

    #[test]
    fn names_and_routes_are_unique_and_path_parameters_are_inputs() {
        for (at, command) in commands().iter().enumerate() {
            let clashes = |other: &Command| {
                other.name == command.name || (other.method, other.path) == (command.method, command.path)
            };
            assert!(!commands()[..at].iter().any(clashes), "{}", command.name);
            for parameter in command.path.split('/').filter_map(|it| it.strip_prefix('{')?.strip_suffix('}')) {
                assert!(
                    command.input(parameter).is_some_and(|field| field.is_required),
                    "{}: {parameter}",
                    command.name
                );
            }
            assert!(command.inputs.iter().all(|field| !field.description.is_empty()), "{}", command.name);
        }
    }

    /// If one of the `SCOPE_FIELDS` were optional in a command without a `domain` field, a caller whose role is limited
    /// to one domain could bypass the domain check by omitting that field.
    #[test]
    fn scope_fields_are_required_in_commands_without_a_domain_field() {
        for command in commands().iter().filter(|command| command.input("domain").is_none()) {
            assert!(
                SCOPE_FIELDS.iter().filter_map(|name| command.input(name)).all(|it| it.is_required),
                "{}",
                command.name
            );
        }
    }
}
