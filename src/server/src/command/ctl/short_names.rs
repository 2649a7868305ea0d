//! Lets a `vesta ctl` command omit the domain when the server has only one: `user list`, `user add juliet`,
//! `room show garden`.
//!
//! The command line is parsed as written first. If that leaves a name without a domain, the server is asked, and the
//! line is parsed again with a definition that supplies the domain. The commands themselves see only whole addresses.

use std::collections::BTreeMap;
use std::convert::Infallible;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, FromArgMatches};
use serde_json::json;
use vesta_admin::registry::{self, text_of};
use vesta_management::coded::{Error, ErrorKind};
use vesta_wire::grpc::AdministrationClient;

use super::options::Options;
use super::registry::{DOMAIN_IDS, field_for_argument, values_of};
use super::request::{call_command, list_all_pages};
use crate::command::common::{Failure, build_runtime, output};

/// The fields that are declared as any address, but never take a domain.
const ACCOUNT_FIELDS: [(&str, &str); 4] =
    [("session.close", "session"), ("session.show", "session"), ("room.create", "owner"), ("message.send", "to")];

/// One value of a `vesta ctl` command's own arguments.
struct Argument {
    id: String,
    kind: Kind,
    text: String,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Domain,
    Account,
    Room,
    /// An account or a whole domain, as in a room's bans.
    Address,
    Other,
}

/// The additions to a command line.
#[derive(Default)]
struct Completion {
    omitted_domain: Option<String>,
    /// Whole addresses, by the argument's id and the short name.
    addresses: BTreeMap<String, BTreeMap<String, String>>,
}

/// Parses the process's arguments. Exits for `--help`, and if they are wrong.
pub(crate) fn parse_arguments(definition: fn() -> Command) -> Result<ArgMatches, Failure> {
    let parse =
        |completion: &Completion| definition().mut_subcommand("ctl", |ctl| completion.apply(ctl)).try_get_matches();
    let written = definition().try_get_matches();
    let may_omit_domain = match &written {
        // In `group add Team juliet romeo`, the group's name takes the domain's place.
        Ok(matches) => arguments(matches).iter().any(|it| it.kind == Kind::Domain && !it.text.contains('.')),
        Err(error) => error.kind() == clap::error::ErrorKind::MissingRequiredArgument,
    };
    let any_domain = Completion { omitted_domain: Some(String::new()), ..Completion::default() };
    // The command line as it reads if a domain was omitted, which shifts the positional arguments by one.
    let shifted = if may_omit_domain { parse(&any_domain).ok() } else { None };
    let shifted = shifted.filter(|matches| !overwrites_with_nothing(matches));
    let with_short_name = written.as_ref().ok().filter(|it| arguments(it).iter().any(Argument::is_short_name));
    let parsed = match shifted.as_ref().or(with_short_name).and_then(|it| it.subcommand_matches("ctl")) {
        Some(ctl) => {
            let options = Options::from_arg_matches(ctl).unwrap_or_else(|error| error.exit());
            let completion = complete(&options, with_short_name.map(arguments), shifted.as_ref().map(arguments));
            parse(&build_runtime(1)?.block_on(completion)?)
        }
        None => written,
    };
    Ok(parsed.unwrap_or_else(|error| error.exit()))
}

/// `written` has the arguments as they are, and `shifted` as they would be after an omitted domain.
async fn complete(
    options: &Options,
    written: Option<Vec<Argument>>,
    shifted: Option<Vec<Argument>>,
) -> Result<Completion, Failure> {
    let server = options.connect().await?;
    let mut completion = Completion::default();
    let domains = call_command(&server, "domain.list", json!({})).await?;
    let domains = Vec::from_iter(domains["items"].as_array().into_iter().flatten().map(|it| text_of(&it["name"])));
    let is_hosted = |argument: &Argument| domains.iter().any(|domain| argument.names_domain(domain));
    // If an argument names one of the server's domains, the user has not omitted the domain.
    let shifted = shifted.filter(|arguments| !arguments.iter().any(is_hosted));
    let is_shifted = shifted.is_some();
    let mut names = shifted.or(written).unwrap_or_default();
    names.retain(|it| it.is_short_name() && !is_hosted(it));
    let [domain] = &domains[..] else {
        // `group add` completes its members' names with the group's domain.
        let has_incomplete_name = names.iter().any(|name| !name.text.contains('.') && name.id != "accounts");
        if is_shifted || has_incomplete_name {
            let domains = domains.join(", ");
            output::print_error_line(format_args!(
                "vesta: no domain is supplied, because there are several: {domains}"
            ));
        }
        return Ok(completion);
    };
    completion.omitted_domain = is_shifted.then(|| domain.clone());
    // A name without `@` in an address argument can mean an account only if the command line is abbreviated elsewhere
    // too. If all other addresses are whole, it means a domain.
    let is_short_form = is_shifted || names.iter().any(|it| it.kind != Kind::Address);
    for name in names {
        if let Some(address) = name.whole_address(&server, domain, is_short_form).await? {
            completion.addresses.entry(name.id).or_default().insert(name.text, address);
        }
    }
    Ok(completion)
}

/// The arguments of a `vesta ctl` command, and its entry in the registry if it has one.
fn invoked_command(matches: &ArgMatches) -> Option<(&ArgMatches, Option<&'static registry::Command>)> {
    let (subject, matches) = matches.subcommand_matches("ctl")?.subcommand()?;
    let (verb, matches) = matches.subcommand().unwrap_or(("", matches));
    Some((matches, registry::command(&format!("{subject}.{verb}")).ok()))
}

/// Whether this is a command that sets a value, but without any argument. Such a command gets no domain supplied: a
/// bare `message motd` looks like a question, but would remove the message.
fn overwrites_with_nothing(matches: &ArgMatches) -> bool {
    let command = invoked_command(matches).and_then(|(_, command)| command);
    command.is_some_and(|it| matches!(it.method, "PUT" | "PATCH")) && arguments(matches).is_empty()
}

/// The values that the user has typed.
fn arguments(matches: &ArgMatches) -> Vec<Argument> {
    let Some((matches, command)) = invoked_command(matches) else { return Vec::new() };
    let mut arguments = Vec::new();
    for id in
        matches.ids().map(|id| id.as_str()).filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
    {
        let field = command.and_then(|command| Some((command.name, field_for_argument(command, id)?)));
        for text in values_of(matches, id) {
            let kind = match field.map(|(command, field)| ((command, field.name.as_str()), field.item_format())) {
                Some(((_, "invited"), _)) if !text.contains('.') => Kind::Account,
                Some(_) if DOMAIN_IDS.contains(&id) => Kind::Domain,
                Some((field, format)) if format == "account" || ACCOUNT_FIELDS.contains(&field) => Kind::Account,
                Some((_, "room")) => Kind::Room,
                Some((_, "address")) => Kind::Address,
                Some(_) => Kind::Other,
                None if id == "account" => Kind::Account,
                None => continue,
            };
            arguments.push(Argument { id: id.into(), kind, text });
        }
    }
    arguments
}

impl Argument {
    /// Whether this is the domain or one of its services.
    fn names_domain(&self, domain: &str) -> bool {
        vesta_xmpp::jid::prepare_domain(&self.text)
            .is_ok_and(|name| format!(".{name}").ends_with(&format!(".{domain}")))
    }

    fn split_at_resource(&self) -> (&str, &str) {
        self.text.split_at(self.text.find('/').unwrap_or(self.text.len()))
    }

    fn is_short_name(&self) -> bool {
        let (name, _) = self.split_at_resource();
        matches!(self.kind, Kind::Account | Kind::Room | Kind::Address) && !name.is_empty() && !name.contains('@')
    }

    /// `None` if the name stays as it is.
    async fn whole_address(
        &self,
        server: &AdministrationClient,
        domain: &str,
        is_short_form: bool,
    ) -> Result<Option<String>, Failure> {
        let (name, resource) = self.split_at_resource();
        let at = |domain: &str| format!("{name}@{domain}{resource}");
        if self.kind == Kind::Room {
            let services = list_all_pages(server, "room.services", json!({ "domain": domain })).await?;
            return Ok(services.iter().find(|it| it["main"] == true).map(|it| at(&text_of(&it["address"]))));
        }
        if self.kind == Kind::Account || (is_short_form && !name.contains('.')) {
            return Ok(Some(at(domain)));
        }
        let is_account = match call_command(server, "user.show", json!({ "account": format!("{name}@{domain}") })).await
        {
            Err(Failure::Refused(Error { kind: ErrorKind::NotFound | ErrorKind::Invalid, .. })) => false,
            found => found.map(|_| true)?,
        };
        let remedy = format!("for the account, write {}", at(domain));
        // Preferring the account would let whoever registers a domain's name capture that domain's bans.
        if is_account && is_short_form {
            return Err(Failure::Usage(format!(
                "{name} is ambiguous: {remedy}; for the domain, write the other addresses in full"
            )));
        }
        if is_account || is_short_form || !name.contains('.') {
            output::print_error_line(format_args!("vesta: {name} is read as a domain; {remedy}"));
        }
        Ok(None)
    }
}

impl Completion {
    fn apply(&self, command: Command) -> Command {
        let complete = |argument: Arg| match (&self.omitted_domain, self.addresses.get(argument.get_id().as_str())) {
            (Some(domain), _) if is_omissible(&argument) => {
                // As an option with a default, the domain no longer takes the first positional value.
                argument.long("omitted-domain").required(false).default_value(domain)
            }
            (_, Some(addresses)) => {
                let addresses = addresses.clone();
                argument.value_parser(move |text: &str| {
                    Ok::<_, Infallible>(addresses.get(text).cloned().unwrap_or_else(|| text.to_owned()))
                })
            }
            _ => argument,
        };
        command.mut_args(complete).mut_subcommands(|it| self.apply(it))
    }
}

fn is_omissible(argument: &Arg) -> bool {
    argument.is_positional() && argument.is_required_set() && DOMAIN_IDS.contains(&argument.get_id().as_str())
}

/// Says in the help of each domain argument that it can be omitted.
pub(crate) fn add_help(command: Command) -> Command {
    let explain = |argument: Arg| match argument.get_help().map(ToString::to_string) {
        Some(help) if is_omissible(&argument) => argument.help(format!("{help} [default: the only domain]")),
        _ => argument,
    };
    command.mut_args(explain).mut_subcommands(add_help)
}
