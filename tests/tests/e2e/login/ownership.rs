//! Tests that each account belongs to one identity provider, and that only that provider's password logs in to it (T62).

use vesta_tests::deployment::{Access, Cluster, DOMAIN, Options, PASSWORD, Single, free_address};
use vesta_tests::pki::Ca;
use vesta_tests::player::Player;
use vesta_tests::{run, until};

use super::ldap::member;
use super::oidc::{SECRET, bearer};
use super::policy::certified;
use super::slapd::{BASE, SERVICE_PASSWORD, Slapd, group, person};
use super::{is_closed_with, json, ldap, oidc, opened, outcome, text, user};
use crate::plugins::ctl;
use crate::verona::address;

async fn provider_of(access: &Access, name: &str) -> serde_json::Value {
    json(access, &format!("user show {}", address(name))).await["provider"].take()
}

async fn set_providers(access: &Access, providers: &str) {
    ctl(access, &format!("setting set authentication.providers {providers}")).await;
}

#[test]
fn a_stored_password_ends_when_the_directory_takes_its_account_over() {
    run(async {
        let directory = tempfile::tempdir().unwrap();
        let (ca, admins) = (Ca::new(directory.path(), "ca"), group("admins", ["uid=bot"]));
        let mut slapd = Slapd::start(&ca, &["ann", "ben", "boss"].map(person).concat()).await;
        let settings = format!(
            "[authentication.ldap]\nurls = ['ldap://{}']\nca_file = {:?}\nbase_dn = '{BASE}'\nbind_dn = 'cn=vesta,{BASE}'\n\
             bind_password = '{SERVICE_PASSWORD}'\nroles.administrator = ['admins']",
            slapd.ldap, ca.file
        );
        let server = Single::start_with(&Options::with_overrides(&settings)).await;
        let access = &server.access;
        for name in ["ann", "ben", "boss", "bot"] {
            access.add_user(&address(name)).await;
        }
        ctl(access, &format!("role grant {} administrator", address("boss"))).await;
        let mut ben = Player::online("ben", user(access, "ben", PASSWORD)).await;
        set_providers(access, "ldap,internal").await;
        until("the directory to take ann's account over", async || {
            (outcome(&member(access, "ann")).await == "PLAIN").then_some(())
        })
        .await;
        assert_eq!(outcome(&user(access, "bot", PASSWORD)).await, "PLAIN");

        // Ben never logs in through LDAP. The LDAP entry `bot` is created after the internal account of that name.
        for entry in [person("bot"), admins] {
            let (dn, attributes) = entry.trim_start_matches("dn: ").split_once('\n').unwrap();
            slapd.change(dn.split(',').next().unwrap(), &format!("changetype: add\n{}", attributes.trim_end())).await;
        }
        let problems = json(access, &format!("ldap sync {DOMAIN}")).await["problems"].to_string();
        assert!(problems.contains("set-provider boss@") && problems.contains("set-provider bot@"), "{problems}");
        is_closed_with(&mut ben, "another identity provider").await;
        assert!(!ctl(access, "role list").await.contains("bot@"));
        assert!(ctl(access, "audit list").await.contains("provider ldap"));
        for name in ["boss", "bot"] {
            assert_eq!(outcome(&member(access, name)).await, "not-authorized", "{name}");
            assert_eq!(outcome(&user(access, name, PASSWORD)).await, "PLAIN", "{name}");
        }

        ctl(access, &format!("user set-provider {} ldap", address("boss"))).await;
        assert_eq!(outcome(&member(access, "boss")).await, "PLAIN");
        assert_eq!(provider_of(access, "boss").await, "ldap");
        for name in ["ann", "ben", "boss"] {
            slapd.change(&format!("uid={name}"), "changetype: delete").await;
            assert_eq!(outcome(&user(access, name, PASSWORD)).await, "not-authorized", "{name}");
        }
        slapd.process.kill().await;
        assert_eq!(outcome(&user(access, "ann", PASSWORD)).await, "temporary-auth-failure");
        set_providers(access, "internal").await;
        until("the host to forget the directory", async || {
            (outcome(&user(access, "ann", PASSWORD)).await == "not-authorized").then_some(())
        })
        .await;
        let refused = access.ctl(&["user", "passwd", &address("ann")], "a new one\n").await;
        assert!(refused.errors.contains("the provider ldap manages"), "{refused:?}");
        access.administer(&["user", "set-provider", &address("ann"), "internal", "--password"], "a new one\n").await;
        assert_eq!(provider_of(access, "ann").await, "internal");
        assert_ne!(outcome(&user(access, "ann", "a new one")).await, "not-authorized");
    });
}

#[test]
fn a_certificate_opens_an_account_only_while_the_directory_admits_its_user() {
    run(async {
        let directory = tempfile::tempdir().unwrap();
        let ca = Ca::new(directory.path(), "ca");
        let mut slapd = Slapd::start(&ca, &person("ann")).await;
        let mut options = ldap::options(&ca, &[format!("ldap://{}", slapd.ldap)], "");
        let providers = format!("['certificate', 'ldap']\nauthentication.client_ca_file = {:?}", ca.file);
        options.overrides = options.overrides.replace("['ldap', 'internal']", &providers);
        let server = Single::start_with(&options).await;
        let holder = |name| certified(&server.access, name, &ca, &[&address(name)]);
        let mut ann = Player::online("ann", holder("ann")).await;
        assert_eq!(outcome(&holder("sensor")).await, "EXTERNAL");

        slapd.change("uid=ann", "changetype: delete").await;
        assert_eq!(outcome(&holder("ann")).await, "account-disabled");
        json(&server.access, &format!("ldap sync {DOMAIN}")).await;
        is_closed_with(&mut ann, "disabled").await;
        slapd.process.kill().await;
        assert_eq!(outcome(&holder("ann")).await, "account-disabled");
        assert_eq!(outcome(&holder("sensor")).await, "EXTERNAL");
    });
}

async fn register(access: &Access, name: &str) -> String {
    let (mut player, _) = opened(user(access, name, "")).await;
    let query =
        format!("<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>");
    player.send(&format!("<iq type='set' id='r'>{query}</iq>")).await;
    text(&player.receive_element().await)
}

#[test]
fn single_sign_on_shares_no_account_with_a_stranger_and_gets_no_stored_role() {
    run(async {
        let (directory, issuer) = (tempfile::tempdir().unwrap(), free_address(None));
        let _provider = oidc::start(issuer.port(), &directory.path().join("log")).await;
        let settings = format!(
            "modules.registration.enabled = true\nmodules.muc.administrators = ['warden@{DOMAIN}']\n\
             [authentication]\nproviders = ['oidc', 'internal']\n\
             oidc = {{ issuer = 'http://{issuer}', client_id = 'vesta', client_secret = '{SECRET}' }}"
        );
        let cluster = Cluster::start_with(&Options::with_overrides(&settings)).await;
        let (access, http) = (&cluster.access, reqwest::Client::builder().no_proxy().build().unwrap());
        let sign_on = async |name: &str, at_provider: &str| {
            let minted = http.get(format!("http://{issuer}/mint?user={at_provider}&jwt={{}}")).send().await.unwrap();
            outcome(&bearer(access, name, &minted.text().await.unwrap())).await
        };
        assert!(register(access, "chief").await.contains("type='result'"));
        assert!(register(access, "warden").await.contains("<conflict"));
        for name in ["ann", "admin", "warden"] {
            access.add_user(&address(name)).await;
        }
        ctl(access, &format!("role grant {} administrator", address("admin"))).await;
        for (name, at_provider) in [("chief", "chief"), ("admin", "admin"), ("warden", "warden"), ("ann", "\u{ff41}nn")]
        {
            assert_eq!(sign_on(name, at_provider).await, "not-authorized", "{at_provider}");
        }

        let mut stranger = Player::online("stranger", user(access, "chief", PASSWORD)).await;
        ctl(access, &format!("user set-provider {} oidc", address("chief"))).await;
        is_closed_with(&mut stranger, "another identity provider").await;
        for name in ["chief", "ann"] {
            assert_eq!(sign_on(name, name).await, "OAUTHBEARER", "{name}");
            assert_eq!(outcome(&user(access, name, PASSWORD)).await, "not-authorized", "{name}");
            let refused = access.ctl(&["user", "passwd", &address(name)], "mine\n").await;
            assert!(refused.errors.contains("the provider oidc manages"), "{refused:?}");
        }
    });
}

#[test]
fn roles_from_a_directory_end_when_it_leaves_the_list() {
    run(async {
        let directory = tempfile::tempdir().unwrap();
        let ca = Ca::new(directory.path(), "ca");
        let slapd = Slapd::start(&ca, &[person("ann"), group("admins", ["uid=ann"])].concat()).await;
        let settings = format!(
            "[authentication.ldap]\nurls = ['ldap://{}']\nca_file = {:?}\nbase_dn = '{BASE}'\nbind_dn = 'cn=vesta,{BASE}'\n\
             bind_password = '{SERVICE_PASSWORD}'\nroles.administrator = ['admins']",
            slapd.ldap, ca.file
        );
        let server = Single::start_with(&Options::with_overrides(&settings)).await;
        let access = &server.access;
        set_providers(access, "ldap,internal").await;
        until("ann's role", async || ctl(access, "role list").await.contains("ann@").then_some(())).await;
        assert!(!access.ctl(&["console", "setup"], "").await.errors.is_empty());

        set_providers(access, "internal").await;
        assert_eq!(ctl(access, "role list").await, "");
        assert!(ctl(access, "console setup").await.contains("/setup?token="));
    });
}
