//! The cells of "may this caller give out that name?". Each cell has a name of its own, and really tries to use it.

use serde_json::{Value, json};
use vesta_client::Config;
use vesta_client::xmpp::sasl::{Mechanism, encode_base64};
use vesta_tests::deployment::{DOMAIN, PASSWORD};

use super::callers::{Caller, Login};
use super::settings::{LISTS, Listing, PRIVILEGES};
use super::{Site, assert_no_wrong_cells, sources};
use crate::administration::xmpp::execute_ad_hoc_command;
use crate::fixtures::{open_tls_stream, to_xml};
use crate::login::{login_outcome, user_config};

/// The commands that ask for a name's permit. `user.import` runs `user.add` for each row.
pub const NAMING_COMMANDS: [&str; 5] =
    ["user.add", "user.rename", "jwt.add-user", "invite.create", "registration.approve"];

/// HS256 with [`super::JWT_KEY`], for the users `free` and `listed`, until 2100.
const FREE_TOKEN: &str =
    "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJmcmVlIiwiZXhwIjo0MTAyNDQ0ODAwfQ.mU2BBjQFRGcnJt5QPUvWseKVJl8ZwmGIo2iOapTKRqM";
const LISTED_TOKEN: &str =
    "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJsaXN0ZWQiLCJleHAiOjQxMDI0NDQ4MDB9.r7haPNnZ4dilTkKnd_dq30LaQCu7w545GO4iCpF7kYo";

#[derive(Clone, Copy, Debug)]
enum Entrance {
    Add,
    Import,
    Rename,
    AddAppUser,
    Invite,
    Approve,
    OpenfireAdd,
    OpenfireRename,
    UserService,
    AdHoc,
    Console,
}

const ENTRANCES: [(Entrance, &str); 11] = [
    (Entrance::Add, "user.add"),
    (Entrance::Import, "user.import"),
    (Entrance::Rename, "user.rename"),
    (Entrance::AddAppUser, "jwt.add-user"),
    (Entrance::Invite, "invite.create"),
    (Entrance::Approve, "registration.approve"),
    (Entrance::OpenfireAdd, "user.add"),
    (Entrance::OpenfireRename, "user.rename"),
    (Entrance::UserService, "user.add"),
    (Entrance::AdHoc, "user.add"),
    (Entrance::Console, "user.add"),
];

/// Registers in a client, with an invitation's link if there is one. Returns the answer.
async fn register(site: &Site, name: &str, link: Option<&str>) -> String {
    let (mut client, _) = open_tls_stream(user_config(&site.server.endpoints, name, "")).await;
    let token = link.map(|link| link.split_once("preauth=").expect("a token").1);
    let preauth = token.map(|token| format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>"));
    if let Some(preauth) = preauth {
        client.send(&format!("<iq type='set' id='t'>{preauth}</iq>")).await;
        client.receive_element().await;
    }
    let fields = format!("<username>{name}</username><password>{PASSWORD}</password>");
    client.send(&format!("<iq type='set' id='r'><query xmlns='jabber:iq:register'>{fields}</query></iq>")).await;
    to_xml(&client.receive_element().await)
}

async fn exists(site: &Site, name: &str) -> bool {
    site.root.request(&format!("GET /users/{name}@{DOMAIN}/properties"), Value::Null).await.0 == 200
}

impl Entrance {
    /// Tries to get an account of this name. A rename uses the account `spare`. Returns the last answer.
    async fn take(self, site: &Site, caller: &Caller, login: Option<&mut Login>, name: &str) -> String {
        let account = format!("{name}@{DOMAIN}");
        let spare = format!("spare@{DOMAIN}");
        let rest = async |route: &str, input| caller.api.request(route, input).await.1;
        match (self, login) {
            (Self::Add, _) => {
                rest("POST /users", json!({ "account": account, "password": PASSWORD })).await.to_string()
            }
            (Self::Import, _) => {
                let file = encode_base64(format!("username,password\n{name},{PASSWORD}\n").as_bytes());
                rest(&format!("POST /domains/{DOMAIN}/user-import"), json!({ "file": file })).await.to_string()
            }
            (Self::Rename, _) => {
                rest(&format!("POST /users/{spare}/rename"), json!({ "new_name": name })).await.to_string()
            }
            (Self::AddAppUser, _) => rest(&format!("PUT /users/{account}/jwt"), json!({})).await.to_string(),
            (Self::Invite, _) => {
                let invitation = rest("POST /invitations", json!({ "invited": account })).await;
                let Some(link) = invitation["link"].as_str() else { return invitation.to_string() };
                register(site, name, Some(link)).await
            }
            (Self::Approve, _) => {
                register(site, name, None).await;
                rest(&format!("POST /registrations/{account}/approval"), json!({})).await.to_string()
            }
            (Self::OpenfireAdd, _) => {
                let user = json!({ "username": account, "password": PASSWORD });
                caller.call_openfire("POST users", Some(user.to_string())).await.1
            }
            (Self::OpenfireRename, _) => {
                caller
                    .call_openfire(&format!("PUT users/{spare}"), Some(json!({ "username": name }).to_string()))
                    .await
                    .1
            }
            (Self::UserService, _) => {
                let query = format!("type=add&username={name}&password=secret&secret={}", caller.api.token);
                caller.call_openfire(&format!("GET userservice?{query}"), None).await.1
            }
            (Self::AdHoc, Some(login)) => {
                let fields = [("accountjid", account.as_str()), ("password", PASSWORD)];
                execute_ad_hoc_command(&mut login.client, "add-user", Some(&fields)).await
            }
            (Self::Console, Some(login)) => {
                login.submit("user.add", &[("account", &account), ("password", PASSWORD)]).await.to_string()
            }
            (Self::AdHoc | Self::Console, None) => "a token cannot log in".into(),
        }
    }

    /// Whether the entrance gives a name that is listed there to a caller who may run its command.
    fn gives(self, caller: &Caller, listing: Listing) -> bool {
        // A back end's token is valid only for the REST API.
        if caller.is_back_end() && matches!(self, Self::OpenfireAdd | Self::UserService | Self::AdHoc | Self::Console) {
            return false;
        }
        match (listing, listing.privilege()) {
            (Listing::Nowhere, _) => true,
            // Nobody can register a name that has a privilege, and a rename must not gain one but the reports.
            (_, Some(_)) if matches!(self, Self::Invite | Self::Approve) => false,
            (Listing::Setting { .. }, Some(_)) if matches!(self, Self::Rename | Self::OpenfireRename) => false,
            (_, Some((role, domain))) => caller.covers(role, domain),
            (Listing::Setting { domain, .. }, None) => caller.covers("administrator", Some(domain)),
            (_, None) => caller.covers("administrator", None),
        }
    }
}

/// Runs the cells of these entrances and listings for every caller.
async fn run_cells(entrances: &[(Entrance, &str)], listings: &[Listing]) {
    let site = Site::start("modules.registration.approval = true").await;
    let callers = site.callers().await;
    let name_of = |listing: usize, caller: usize, entrance: usize| format!("n{listing}-{caller}-{entrance}");
    for (listing_index, listing) in listings.iter().enumerate() {
        let cells = (0..callers.len()).flat_map(|caller| (0..entrances.len()).map(move |entrance| (caller, entrance)));
        let accounts = cells.map(|(caller, entrance)| format!("{}@{DOMAIN}", name_of(listing_index, caller, entrance)));
        listing.store(&site, &Vec::from_iter(accounts)).await;
    }
    let commands = Vec::from_iter(entrances.iter().map(|(_, command)| site.command(command)));
    let mut wrong = Vec::new();
    for (caller_index, caller) in callers.iter().enumerate() {
        let mut login = caller.log_in(&site).await;
        for (entrance_index, ((entrance, _), command)) in entrances.iter().zip(&commands).enumerate() {
            // If the caller may not run the command at all, one listing suffices.
            let listings = if caller.may_run(command) { listings } else { &listings[..1] };
            for (listing_index, listing) in listings.iter().enumerate() {
                if !exists(&site, "spare").await {
                    site.add_user(&format!("spare@{DOMAIN}")).await;
                }
                let name = name_of(listing_index, caller_index, entrance_index);
                let answer = Box::pin(entrance.take(&site, caller, login.as_mut(), &name)).await;
                if exists(&site, &name).await != (caller.may_run(command) && entrance.gives(caller, *listing)) {
                    wrong.push(format!("{entrance:?}, {caller}, {listing:?}: {answer}"));
                }
            }
        }
    }
    assert_no_wrong_cells(&wrong);
}

fn all_listings() -> Vec<Listing> {
    let keys = PRIVILEGES.iter().map(|(key, _)| *key).chain(LISTS);
    let others = [Listing::Nowhere, Listing::RuleSenders, Listing::RuleReports];
    others.into_iter().chain(keys.flat_map(Listing::of_both_domains)).collect()
}

#[test]
fn the_table_knows_every_entrance_that_asks_for_a_name() {
    let files = [sources("src/admin/src"), sources("src/modules/src")].concat();
    let calls: usize = files.iter().map(|(_, code)| code.matches(".permit_name(").count()).sum();
    // The server itself asks for the name of the first administrator.
    assert_eq!(calls, NAMING_COMMANDS.len() + 1, "add the new entrance to NAMING_COMMANDS and ENTRANCES");
    assert!(NAMING_COMMANDS.iter().all(|name| ENTRANCES.iter().any(|(_, command)| command == name)));
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn every_entrance_gives_a_listed_name_only_to_whoever_controls_the_list() {
    let [own, foreign] = Listing::of_both_domains("modules.broadcast.senders");
    Box::pin(run_cells(&ENTRANCES, &[Listing::Nowhere, own, foreign, Listing::RuleReports])).await;
}

/// All entrances ask one function, so one of them stands for the others here.
#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn every_listing_protects_its_names() {
    Box::pin(run_cells(&[(Entrance::AddAppUser, "jwt.add-user")], &all_listings())).await;
}

#[tokio::test]
async fn users_cannot_choose_a_listed_name() {
    let site = Site::start("").await;
    for (number, listing) in all_listings().into_iter().enumerate() {
        let names = ["open", "invited"].map(|entrance| format!("{entrance}{number}"));
        listing.store(&site, &names.clone().map(|name| format!("{name}@{DOMAIN}"))).await;
        let invitation = site.root.request_ok("POST /invitations", json!({ "invited": DOMAIN })).await;
        for (name, link) in names.iter().zip([None, invitation["link"].as_str()]) {
            let answer = register(&site, name, link).await;
            assert_eq!(exists(&site, name).await, listing == Listing::Nowhere, "{name}, {listing:?}: {answer}");
        }
    }
}

#[tokio::test]
async fn apps_token_cannot_create_a_name_that_the_file_lists() {
    let site = Site::start(&format!("modules.broadcast.senders = ['listed@{DOMAIN}']")).await;
    let log_in = async |name, token| {
        let config = Config { mechanisms: vec![Mechanism::Plain], ..user_config(&site.server.endpoints, name, token) };
        login_outcome(&config).await
    };
    assert_eq!(log_in("free", FREE_TOKEN).await, "PLAIN");
    assert_eq!(log_in("listed", LISTED_TOKEN).await, "not-authorized");
    site.root.request_ok(&format!("PUT /users/listed@{DOMAIN}/jwt"), json!({})).await;
    assert_eq!(log_in("listed", LISTED_TOKEN).await, "PLAIN");
}

#[tokio::test]
async fn only_an_administrators_invitation_survives_the_listing_of_its_name() {
    let site = Site::start("").await;
    let command = site.command("invite.create");
    for (number, caller) in site.callers().await.iter().filter(|it| it.may_run(&command)).enumerate() {
        let name = format!("later{number}");
        let account = format!("{name}@{DOMAIN}");
        let invitation = caller.api.request_ok("POST /invitations", json!({ "invited": account })).await;
        Listing::Setting { key: "modules.broadcast.senders", domain: DOMAIN }.store(&site, &[account]).await;
        let answer = register(&site, &name, invitation["link"].as_str()).await;
        assert_eq!(exists(&site, &name).await, caller.covers("administrator", Some(DOMAIN)), "{caller}: {answer}");
    }
}
