//! Lets a `vesta ctl` command omit the domain when the server has only one: `user list`, `user add juliet`,
//! `room show garden`.
//!
//! The command line is parsed as written first. If that leaves a name without a domain, the server is asked, and the
//! line is parsed again with a definition that supplies the domain. The commands themselves see only whole addresses.
//!
//! A *short name* is an account or a room without `@domain`. The *shifted* reading of a command line assumes that its
//! positional domain was omitted, so that each positional value fills the next argument.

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

/// Pairs of a command and a field that is declared as any address, but never takes a domain.
const ACCOUNT_FIELDS: [(&str, &str); 4] =
    [("session.close", "session"), ("session.show", "session"), ("room.create", "owner"), ("message.send", "to")];

/// One value of a `vesta ctl` command's own arguments.
struct Argument {
    id: String,
    kind: Kind,
    text: String,
}

/// What an argument names.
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
    let written = definition().try_get_matches();
    let shifted = if may_omit_domain(&written) { parse_with_omitted_domain(definition) } else { None };
    let with_short_name = written.as_ref().ok().filter(|matches| has_short_name(matches));
    let incomplete = shifted.as_ref().or(with_short_name);
    let Some(ctl) = incomplete.and_then(|matches| matches.subcommand_matches("ctl")) else {
        return Ok(written.unwrap_or_else(|error| error.exit()));
    };
    let options = Options::from_arg_matches(ctl).unwrap_or_else(|error| error.exit());
    let written_arguments = with_short_name.map(arguments);
    let shifted_arguments = shifted.as_ref().map(arguments);
    let completion = build_runtime(1)?.block_on(complete(&options, written_arguments, shifted_arguments))?;
    Ok(parse_completed(definition, &completion).unwrap_or_else(|error| error.exit()))
}

/// Whether the command line, parsed as written, looks as if its domain were omitted.
fn may_omit_domain(written: &Result<ArgMatches, clap::Error>) -> bool {
    match written {
        // In `group add Team juliet romeo`, the group's name takes the domain's place.
        Ok(matches) => arguments(matches).iter().any(|it| it.kind == Kind::Domain && !it.text.contains('.')),
        Err(error) => error.kind() == clap::error::ErrorKind::MissingRequiredArgument,
    }
}

fn has_short_name(matches: &ArgMatches) -> bool {
    arguments(matches).iter().any(Argument::is_short_name)
}

/// Parses the command line as it reads if a domain was omitted, which shifts the positional arguments by one.
fn parse_with_omitted_domain(definition: fn() -> Command) -> Option<ArgMatches> {
    let any_domain = Completion { omitted_domain: Some(String::new()), ..Completion::default() };
    let matches = parse_completed(definition, &any_domain).ok()?;
    if overwrites_with_nothing(&matches) { None } else { Some(matches) }
}

/// Parses the command line with a definition that supplies the values of `completion`.
fn parse_completed(definition: fn() -> Command, completion: &Completion) -> Result<ArgMatches, clap::Error> {
    definition().mut_subcommand("ctl", |ctl| completion.apply(ctl)).try_get_matches()
}

/// The names of the server's domains.
async fn hosted_domains(server: &AdministrationClient) -> Result<Vec<String>, Failure> {
    let page = call_command(server, "domain.list", json!({})).await?;
    let Some(items) = page["items"].as_array() else { return Ok(Vec::new()) };
    Ok(items.iter().map(|domain| text_of(&domain["name"])).collect())
}

/// Asks the server for the omitted domain and the whole addresses. `written` has the arguments as they are, and
/// `shifted` as they would be after an omitted domain.
async fn complete(
    options: &Options,
    written: Option<Vec<Argument>>,
    shifted: Option<Vec<Argument>>,
) -> Result<Completion, Failure> {
    let server = options.connect().await?;
    let mut completion = Completion::default();
    let domains = hosted_domains(&server).await?;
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
    if is_shifted {
        completion.omitted_domain = Some(domain.clone());
    }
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
    for id in matches.ids().map(|id| id.as_str()) {
        if matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        for text in values_of(matches, id) {
            if let Some(kind) = kind_of(command, id, &text) {
                arguments.push(Argument { id: id.into(), kind, text });
            }
        }
    }
    arguments
}

/// What the value `text` of the argument `id` names. `None` if the argument is not the command's own, such as `--data`.
fn kind_of(command: Option<&registry::Command>, id: &str, text: &str) -> Option<Kind> {
    if let Some(command) = command
        && let Some(field) = field_for_argument(command, id)
    {
        return Some(kind_of_field(command, field, id, text));
    }
    if id == "account" { Some(Kind::Account) } else { None }
}

/// Like [`kind_of`], for an argument that fills a field of a registry command.
fn kind_of_field(command: &registry::Command, field: &registry::Field, id: &str, text: &str) -> Kind {
    // An invitation is for a domain or for an account. A name without a dot is taken for an account.
    if field.name == "invited" && !text.contains('.') {
        return Kind::Account;
    }
    if field.accepts_user_name() {
        return Kind::Other;
    }
    if DOMAIN_IDS.contains(&id) {
        return Kind::Domain;
    }
    if ACCOUNT_FIELDS.contains(&(command.name, field.name.as_str())) {
        return Kind::Account;
    }
    match field.item_format() {
        "account" => Kind::Account,
        "room" => Kind::Room,
        "address" => Kind::Address,
        _ => Kind::Other,
    }
}

impl Argument {
    /// Whether this is the domain or one of its services.
    fn names_domain(&self, domain: &str) -> bool {
        let Ok(name) = vesta_xmpp::jid::prepare_domain(&self.text) else { return false };
        format!(".{name}").ends_with(&format!(".{domain}"))
    }

    /// Splits `juliet/phone` into `juliet` and `/phone`.
    fn split_at_resource(&self) -> (&str, &str) {
        self.text.split_at(self.text.find('/').unwrap_or(self.text.len()))
    }

    fn is_short_name(&self) -> bool {
        let (name, _) = self.split_at_resource();
        matches!(self.kind, Kind::Account | Kind::Room | Kind::Address) && !name.is_empty() && !name.contains('@')
    }

    /// Completes a short name to an address at `domain`. `None` if the name stays as it is.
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
            let main_service = services.iter().find(|service| service["main"] == true);
            return Ok(main_service.map(|service| at(&text_of(&service["address"]))));
        }
        if self.kind == Kind::Account || (is_short_form && !name.contains('.')) {
            return Ok(Some(at(domain)));
        }
        let is_account = account_exists(server, &format!("{name}@{domain}")).await?;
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

async fn account_exists(server: &AdministrationClient, account: &str) -> Result<bool, Failure> {
    match call_command(server, "user.show", json!({ "account": account })).await {
        Ok(_) => Ok(true),
        Err(Failure::Refused(Error { kind: ErrorKind::NotFound | ErrorKind::Invalid, .. })) => Ok(false),
        Err(failure) => Err(failure),
    }
}

impl Completion {
    /// Changes the definition of `command` and its subcommands, so that parsing yields the completed values.
    fn apply(&self, command: Command) -> Command {
        command.mut_args(|argument| self.apply_to_argument(argument)).mut_subcommands(|it| self.apply(it))
    }

    fn apply_to_argument(&self, argument: Arg) -> Arg {
        if let Some(domain) = &self.omitted_domain
            && is_omissible(&argument)
        {
            // As an option with a default, the domain no longer takes the first positional value.
            return argument.long("omitted-domain").required(false).default_value(domain);
        }
        let Some(addresses) = self.addresses.get(argument.get_id().as_str()).cloned() else { return argument };
        argument.value_parser(move |text: &str| {
            Ok::<_, Infallible>(addresses.get(text).cloned().unwrap_or_else(|| text.to_owned()))
        })
    }
}

/// Whether this is a required positional argument that takes a domain.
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
