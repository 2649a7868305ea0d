//! Lets a `vesta ctl` command omit the domain when the server has only one: `user list`, `user add juliet`, `room show garden`.
//!
//! The command line is parsed as written first. If that leaves a name without a domain, the server is asked, and the line is parsed again
//! with a definition that supplies the domain. The commands themselves see only whole addresses.

use std::collections::BTreeMap;
use std::convert::Infallible;

use clap::{Arg, ArgMatches, Command, FromArgMatches};
use serde_json::json;
use vesta_admin::registry::{command, text_of};
use vesta_admin::{Error, ErrorKind};
use vesta_wire::grpc::AdministrationClient;

use super::ctl::Options;
use super::registry::{DOMAIN_IDS, field_for_argument, values_of};
use super::request::{call_command, list_all_pages};
use super::{Failure, build_runtime};

/// One value of a `vesta ctl` command's own arguments.
struct Argument {
    id: String,
    /// The format of the command's field, such as `account`.
    format: &'static str,
    text: String,
}

/// The additions to a command line.
#[derive(Default)]
struct Completion {
    omitted_domain: Option<String>,
    /// Whole addresses, by the argument's id and the short name.
    addresses: BTreeMap<String, BTreeMap<String, String>>,
}

/// Parses the process's arguments. Exits for `--help`, and if they are wrong.
pub(super) fn parse_arguments(definition: fn() -> Command) -> Result<ArgMatches, Failure> {
    let parse =
        |completion: &Completion| definition().mut_subcommand("ctl", |ctl| completion.apply(ctl)).try_get_matches();
    let written = definition().try_get_matches();
    let may_omit_domain = match &written {
        // In `group add Team juliet romeo`, the group's name takes the domain's place.
        Ok(matches) => arguments(matches).iter().any(|it| DOMAIN_IDS.contains(&&*it.id) && !it.text.contains('.')),
        Err(error) => error.kind() == clap::error::ErrorKind::MissingRequiredArgument,
    };
    let any_domain = Completion { omitted_domain: Some(String::new()), ..Completion::default() };
    let shifted = may_omit_domain.then(|| parse(&any_domain).ok()).flatten();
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
    let (server, mut completion) = (options.connect().await?, Completion::default());
    let domains = call_command(&server, "domain.list", json!({})).await?;
    let Some([domain]) = domains["items"].as_array().map(Vec::as_slice) else { return Ok(completion) };
    let domain = text_of(&domain["name"]);
    let shifted = shifted.filter(|arguments| !arguments.iter().any(|it| it.names_domain(&domain)));
    completion.omitted_domain = shifted.is_some().then(|| domain.clone());
    for argument in shifted.or(written).into_iter().flatten() {
        if argument.is_short_name()
            && !argument.names_domain(&domain)
            && let Some(address) = argument.whole_address(&server, &domain).await?
        {
            completion.addresses.entry(argument.id).or_default().insert(argument.text, address);
        }
    }
    Ok(completion)
}

fn arguments(matches: &ArgMatches) -> Vec<Argument> {
    let Some((subject, matches)) = matches.subcommand_matches("ctl").and_then(ArgMatches::subcommand) else {
        return Vec::new();
    };
    let (verb, matches) = matches.subcommand().unwrap_or(("", matches));
    let command = command(&format!("{subject}.{verb}")).ok();
    let mut arguments = Vec::new();
    for id in matches.ids().map(|id| id.as_str()) {
        let format = match command.and_then(|command| field_for_argument(command, id)) {
            Some(field) => field.item_format(),
            None if id == "account" => "account",
            None => continue,
        };
        arguments.extend(values_of(matches, id).into_iter().map(|text| Argument { id: id.into(), format, text }));
    }
    arguments
}

impl Argument {
    /// Whether this is the hosted domain or one of its services.
    fn names_domain(&self, domain: &str) -> bool {
        vesta_xmpp::jid::prepare_domain(&self.text)
            .is_ok_and(|name| format!(".{name}").ends_with(&format!(".{domain}")))
    }

    fn is_short_name(&self) -> bool {
        let name = self.text.split('/').next().unwrap_or_default();
        match self.format {
            _ if name.is_empty() || name.contains('@') => false,
            "account" | "room" => true,
            "address" => !name.contains('.'),
            _ => false,
        }
    }

    async fn whole_address(&self, server: &AdministrationClient, domain: &str) -> Result<Option<String>, Failure> {
        let (name, resource) = self.text.split_at(self.text.find('/').unwrap_or(self.text.len()));
        let at = |domain: &str| format!("{name}@{domain}{resource}");
        match self.format {
            "room" => {
                let services = list_all_pages(server, "room.services", json!({ "domain": domain })).await?;
                Ok(services.iter().find(|it| it["main"] == true).map(|it| at(&text_of(&it["address"]))))
            }
            // An address can also be another server's domain, so it stands only for an account that exists.
            "address" if self.id != "invited" => {
                match call_command(server, "user.show", json!({ "account": format!("{name}@{domain}") })).await {
                    Err(Failure::Refused(Error { kind: ErrorKind::NotFound | ErrorKind::Invalid, .. })) => Ok(None),
                    found => found.map(|_| Some(at(domain))),
                }
            }
            _ => Ok(Some(at(domain))),
        }
    }
}

impl Completion {
    fn apply(&self, command: Command) -> Command {
        let complete = |argument: Arg| match (&self.omitted_domain, self.addresses.get(argument.get_id().as_str())) {
            (Some(domain), _) if is_omissible(&argument) => {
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
pub(super) fn add_help(command: Command) -> Command {
    let explain = |argument: Arg| match argument.get_help().filter(|_| is_omissible(&argument)).map(ToString::to_string)
    {
        Some(help) => argument.help(format!("{help} [default: the only domain]")),
        None => argument,
    };
    command.mut_args(explain).mut_subcommands(add_help)
}
