//! The cells of "may this caller read or take over that account?".
//!
//! No cell changes anything. A request to REST or the console has an unknown field, which is refused right after the
//! authorization. The ad-hoc commands get names that have rights but no account.

use futures_util::future::join_all;
use serde_json::{Value, json};
use vesta_tests::deployment::DOMAIN;

use super::callers::Caller;
use super::commands::{Command, ROLES, Usage};
use super::settings::{Listing, PRIVILEGES};
use super::{Site, assert_no_wrong_cells, quoted, sources};
use crate::administration::OTHER_DOMAIN;
use crate::administration::xmpp::execute_ad_hoc_command;

/// The source of an account's rights.
#[derive(Clone, Copy, Debug)]
enum Rights {
    Role { role: &'static str, domain: Option<&'static str> },
    Listed(Listing),
}

struct Target {
    account: String,
    rights: Rights,
}

impl Target {
    async fn create(site: &Site, number: usize, rights: Rights) -> Self {
        let account = format!("target{number}@{DOMAIN}");
        match rights {
            Rights::Role { role, domain } => site.add_user_with_role(&account, role, domain).await,
            Rights::Listed(listing) => listing.store(site, std::slice::from_ref(&account)).await,
        }
        Self { account, rights }
    }

    /// The targets for the front ends other than REST: one for each way in which an account is protected.
    async fn create_few(site: &Site) -> Vec<Self> {
        let foreign = Listing::Setting { key: "modules.muc.administrators", domain: OTHER_DOMAIN };
        let mut targets = Vec::new();
        for listing in [Listing::Nowhere, Listing::RuleReports, foreign] {
            targets.push(Self::create(site, targets.len(), Rights::Listed(listing)).await);
        }
        targets
    }

    fn admits(&self, caller: &Caller, command: &Command) -> bool {
        if !caller.may_run(command) {
            return false;
        }
        let usage = command.usage().expect("a row of the table");
        let (role, domain) = match self.rights {
            Rights::Role { .. } if usage == Usage::ReadContent => return !caller.is_back_end(),
            Rights::Role { role, domain } => (role, domain),
            Rights::Listed(Listing::RuleReports) if matches!(usage, Usage::Inspect | Usage::Act) => return true,
            Rights::Listed(listing) => match listing.privilege() {
                Some(privilege) => privilege,
                None => return true,
            },
        };
        if usage == Usage::Inspect { !caller.is_back_end() } else { caller.covers(role, domain) }
    }
}

/// The cells of one caller and command. If the caller may not run the command at all, one target suffices.
fn targets_of<'a>(targets: &'a [Target], caller: &Caller, command: &Command) -> &'a [Target] {
    if caller.may_run(command) { targets } else { &targets[..1] }
}

fn rows(site: &Site) -> Vec<Command> {
    site.commands().into_iter().filter(|command| command.usage().is_some()).collect()
}

/// An input that passes the checks of the caller's domain, and that the command's validation then refuses.
fn probe(command: &Command, account: &str) -> Vec<(&'static str, String)> {
    let mut input = vec![(command.subject_field().expect("a field"), account.to_owned()), ("unknown", "1".into())];
    if command.fields.contains_key("room") && command.subject_field() == Some("from") {
        input.push(("room", format!("garden@rooms.{DOMAIN}")));
    }
    for name in
        ["contact", "id", "jid", "node"].into_iter().filter(|name| command.path.contains(&format!("{{{name}}}")))
    {
        input.push((name, "ann@example.net".into()));
    }
    input
}

async fn is_admitted_by_rest(caller: &Caller, command: &Command, account: &str) -> bool {
    let mut path = command.path.clone();
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    for (name, value) in probe(command, account) {
        path = path.replace(&format!("{{{name}}}"), &value);
        query.append_pair(name, &value);
    }
    let route = format!("{} {}?{}", command.method, path, query.finish());
    let (status, problem) = caller.api.request(&route, Value::Null).await;
    assert!(status == 403 || status == 400, "{caller}: {route}: {problem}");
    status != 403
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn rest_refuses_exactly_the_accounts_whose_rights_a_command_exposes() {
    let site = Site::start("").await;
    let mut all_rights = Vec::from([Listing::Nowhere, Listing::RuleReports, Listing::RuleSenders].map(Rights::Listed));
    all_rights.extend(PRIVILEGES.iter().flat_map(|(key, _)| Listing::of_both_domains(key)).map(Rights::Listed));
    all_rights.extend(ROLES.map(|role| Rights::Role { role, domain: Some(DOMAIN) }));
    all_rights.extend([None, Some(OTHER_DOMAIN)].map(|domain| Rights::Role { role: "viewer", domain }));
    let mut targets = Vec::new();
    for rights in all_rights {
        targets.push(Target::create(&site, targets.len(), rights).await);
    }
    let commands = rows(&site);
    let run_column = async |caller: Caller| {
        let mut wrong = Vec::new();
        for command in &commands {
            for target in targets_of(&targets, &caller, command) {
                let is_admitted = is_admitted_by_rest(&caller, command, &target.account).await;
                if is_admitted != target.admits(&caller, command) {
                    wrong.push(format!("{}, {caller}, {:?}: admitted: {is_admitted}", command.name, target.rights));
                }
            }
        }
        wrong
    };
    assert_no_wrong_cells(&join_all(site.callers().await.into_iter().map(run_column)).await.concat());
}

/// The ad-hoc commands that take an account, each with the registry's command that it needs.
fn ad_hoc_rows(site: &Site) -> Vec<(String, Command)> {
    let mut rows = Vec::new();
    for (_, code) in sources("src/admin/src/front_ends/xep0133") {
        for line in code.lines().filter(|line| line.contains("define_command(\"") && line.contains("ACCOUNT")) {
            let words = quoted(line);
            rows.push((words[0].to_owned(), site.command(words[2])));
        }
    }
    assert!(!rows.is_empty());
    rows
}

#[tokio::test]
async fn ad_hoc_commands_refuse_the_same_accounts() {
    let site = Site::start("").await;
    let targets = Target::create_few(&site).await;
    let rows = ad_hoc_rows(&site);
    let mut wrong = Vec::new();
    for caller in site.callers().await {
        let Some(mut login) = caller.log_in(&site).await else { continue };
        for (name, command) in &rows {
            for target in targets_of(&targets, &caller, command) {
                let fields = [("accountjid", target.account.as_str()), ("password", "secret")];
                let answer = execute_ad_hoc_command(&mut login.client, name, Some(&fields)).await;
                if answer.contains("<forbidden") == target.admits(&caller, command) {
                    wrong.push(format!("{name}, {caller}, {:?}: {answer}", target.rights));
                }
            }
        }
    }
    assert_no_wrong_cells(&wrong);
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn console_refuses_the_same_accounts() {
    let site = Site::start("").await;
    let targets = Target::create_few(&site).await;
    for target in &targets {
        site.add_user(&target.account).await;
    }
    let commands = rows(&site);
    let mut wrong = Vec::new();
    for caller in site.callers().await {
        let Some(login) = caller.log_in(&site).await else { continue };
        for command in &commands {
            for target in targets_of(&targets, &caller, command) {
                let input = probe(command, &target.account);
                let fields = Vec::from_iter(input.iter().map(|(name, value)| (*name, value.as_str())));
                let status = login.submit(&command.name, &fields).await;
                if (status == 403) == target.admits(&caller, command) {
                    wrong.push(format!("{}, {caller}, {:?}: {status}", command.name, target.rights));
                }
            }
        }
    }
    assert_no_wrong_cells(&wrong);
}

/// Openfire's routes that name a user: the method and path, a body, and the registry's command that the route needs.
fn openfire_rows(site: &Site) -> Vec<(String, Option<String>, Command)> {
    let mut rows = Vec::new();
    for (_, code) in sources("src/admin/src/front_ends/openfire") {
        for line in code.lines().filter_map(|line| line.trim().strip_prefix("route!(")) {
            let method = line.split(' ').next().expect("a method");
            let [path, command] = quoted(line)[..] else { continue };
            let command = site.command(command);
            let path = path.replace("unread/{jid}", "unread/{username}").replace("{rosterJid}", "ann@example.net");
            let body = match command.name.as_str() {
                "user.update" => Some(json!({}).to_string()),
                "user.set-contact" => Some(json!({ "jid": "ann@example.net" }).to_string()),
                "user.set-vcard" if method == "PUT" => Some("<vCard xmlns='vcard-temp'/>".into()),
                _ => None,
            };
            // A change of a group's members is not a change of their accounts.
            if path.contains("{username}") && !command.name.starts_with("group.") {
                rows.push((format!("{method} {path}"), body, command));
            }
        }
    }
    assert!(!rows.is_empty());
    rows
}

#[tokio::test]
async fn openfire_routes_refuse_the_same_accounts() {
    let site = Site::start("").await;
    let targets = Target::create_few(&site).await;
    for target in &targets {
        site.add_user(&target.account).await;
    }
    let rows = openfire_rows(&site);
    let mut wrong = Vec::new();
    for caller in site.callers().await {
        for (route, body, command) in &rows {
            // These routes have no way to stop after the authorization, so only the refusals are run.
            for target in targets_of(&targets, &caller, command).iter().filter(|it| !it.admits(&caller, command)) {
                let contact = format!("PUT /users/{}/roster/ann@example.net", target.account);
                // The routes look for the contact before they change it.
                if route.contains("roster/") {
                    site.root.request_ok(&contact, json!({})).await;
                } else if route.contains("roster") {
                    site.root.request(&contact.replace("PUT", "DELETE"), Value::Null).await;
                }
                let (status, text) =
                    caller.call_openfire(&route.replace("{username}", &target.account), body.clone()).await;
                if status != 403 {
                    wrong.push(format!("{route}, {caller}, {:?}: {status} {text}", target.rights));
                }
            }
        }
    }
    assert_no_wrong_cells(&wrong);
}
