//! Tests that each account belongs to one identity provider, and that only that provider's password logs in to it
//! (threat T62).

use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer, free_address};
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;

use super::ldap::ldap_user_config;
use super::oidc::{CLIENT_SECRET, bearer_token_config};
use super::policy::user_with_certificate;
use super::slapd::{BASE_DN, SERVICE_PASSWORD, Slapd, group_ldif, person_ldif};
use super::{assert_closed_with, ldap, login_outcome, oidc, user_config};
use crate::fixtures::{
    account_jid, add_users, ctl_json, open_tls_stream, provider_of, run_ctl, start_server, to_xml, wait_until,
};

async fn set_providers(access: &Endpoints, providers: &str) {
    run_ctl(access, &format!("setting set authentication.providers {providers}")).await;
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn stored_password_stops_working_when_ldap_takes_over_the_account() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let admins = group_ldif("admins", ["uid=bot"]);
    let mut slapd = Slapd::start(&ca, &["ann", "ben", "boss"].map(person_ldif).concat()).await;
    let settings = format!(
        "[authentication.ldap]\nurls = ['ldap://{}']\nca_file = {:?}\nbase_dn = '{BASE_DN}'\nbind_dn = 'cn=vesta,{BASE_DN}'\n\
         bind_password = '{SERVICE_PASSWORD}'\nroles.administrator = ['admins']",
        slapd.ldap_address, ca.certificate_path
    );
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    add_users(access, &["ann", "ben", "boss", "bot"]).await;
    run_ctl(access, &format!("role grant {} administrator", account_jid("boss"))).await;
    let mut ben = TestClient::new_online("ben", user_config(access, "ben", PASSWORD)).await;
    set_providers(access, "ldap,internal").await;
    wait_until("the directory to take ann's account over", async || {
        login_outcome(&ldap_user_config(access, "ann")).await == "PLAIN"
    })
    .await;
    assert_eq!(login_outcome(&user_config(access, "bot", PASSWORD)).await, "PLAIN");

    // Ben never logs in through LDAP. The LDAP entry `bot` is created after the internal account of that name.
    for entry in [person_ldif("bot"), admins] {
        let (dn, attributes) = entry.trim_start_matches("dn: ").split_once('\n').unwrap();
        slapd.modify_entry(dn.split(',').next().unwrap(), &format!("changetype: add\n{}", attributes.trim_end())).await;
    }
    let problems = ctl_json(access, &format!("ldap sync {DOMAIN}")).await["problems"].to_string();
    assert!(problems.contains("set-provider boss@") && problems.contains("set-provider bot@"), "{problems}");
    assert_closed_with(&mut ben, "another identity provider").await;
    assert!(!run_ctl(access, "role list").await.contains("bot@"));
    assert!(run_ctl(access, "audit list").await.contains("provider ldap"));
    for name in ["boss", "bot"] {
        assert_eq!(login_outcome(&ldap_user_config(access, name)).await, "not-authorized", "{name}");
        assert_eq!(login_outcome(&user_config(access, name, PASSWORD)).await, "PLAIN", "{name}");
    }

    run_ctl(access, &format!("user set-provider {} ldap", account_jid("boss"))).await;
    assert_eq!(login_outcome(&ldap_user_config(access, "boss")).await, "PLAIN");
    assert_eq!(provider_of(access, "boss").await, "ldap");
    for name in ["ann", "ben", "boss"] {
        slapd.modify_entry(&format!("uid={name}"), "changetype: delete").await;
        assert_eq!(login_outcome(&user_config(access, name, PASSWORD)).await, "not-authorized", "{name}");
    }
    slapd.process.kill().await;
    assert_eq!(login_outcome(&user_config(access, "ann", PASSWORD)).await, "temporary-auth-failure");
    set_providers(access, "internal").await;
    wait_until("the host to forget the directory", async || {
        login_outcome(&user_config(access, "ann", PASSWORD)).await == "not-authorized"
    })
    .await;
    let refused = access.run_ctl(&["user", "passwd", &account_jid("ann")], "a new one\n").await;
    assert!(refused.stderr.contains("the provider ldap manages"), "{refused:?}");
    access
        .run_ctl_with_retry(&["user", "set-provider", &account_jid("ann"), "internal", "--password"], "a new one\n")
        .await;
    assert_eq!(provider_of(access, "ann").await, "internal");
    assert_ne!(login_outcome(&user_config(access, "ann", "a new one")).await, "not-authorized");
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn certificate_login_is_refused_once_the_user_is_deleted_from_ldap() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let mut slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let mut options = ldap::ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "");
    let providers = format!("['certificate', 'ldap']\nauthentication.client_ca_file = {:?}", ca.certificate_path);
    options.overrides = options.overrides.replace("['ldap', 'internal']", &providers);
    let server = SingleServer::start_with(&options).await;
    let certificate_user = |name| user_with_certificate(&server.endpoints, name, &ca, &[&account_jid(name)]);
    let mut ann = TestClient::new_online("ann", certificate_user("ann")).await;
    assert_eq!(login_outcome(&certificate_user("sensor")).await, "EXTERNAL");

    slapd.modify_entry("uid=ann", "changetype: delete").await;
    assert_eq!(login_outcome(&certificate_user("ann")).await, "account-disabled");
    ctl_json(&server.endpoints, &format!("ldap sync {DOMAIN}")).await;
    assert_closed_with(&mut ann, "disabled").await;
    slapd.process.kill().await;
    assert_eq!(login_outcome(&certificate_user("ann")).await, "account-disabled");
    assert_eq!(login_outcome(&certificate_user("sensor")).await, "EXTERNAL");
}

pub(super) async fn register(access: &Endpoints, name: &str) -> String {
    let (mut player, _) = open_tls_stream(user_config(access, name, "")).await;
    let query =
        format!("<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>");
    player.send(&format!("<iq type='set' id='r'>{query}</iq>")).await;
    to_xml(&player.receive_element().await)
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Node.js: tests/run --ci"]
async fn oidc_login_cannot_take_over_a_self_registered_or_privileged_account() {
    let directory = tempfile::tempdir().unwrap();
    let issuer = free_address(None);
    let _provider = oidc::start_oidc_provider(issuer.port(), &directory.path().join("log")).await;
    let settings = format!(
        "modules.registration.enabled = true\nmodules.muc.administrators = ['warden@{DOMAIN}']\n\
         [authentication]\nproviders = ['oidc', 'internal']\n\
         oidc = {{ issuer = 'http://{issuer}', client_id = 'vesta', client_secret = '{CLIENT_SECRET}' }}"
    );
    let cluster = Cluster::start_with(&Options::with_overrides(&settings)).await;
    let access = &cluster.endpoints;
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let sign_on = async |name: &str, provider_username: &str| {
        let minted = http.get(format!("http://{issuer}/mint?user={provider_username}&jwt={{}}")).send().await.unwrap();
        login_outcome(&bearer_token_config(access, name, &minted.text().await.unwrap())).await
    };
    assert!(register(access, "chief").await.contains("type='result'"));
    assert!(register(access, "warden").await.contains("<conflict"));
    add_users(access, &["ann", "admin", "warden"]).await;
    run_ctl(access, &format!("role grant {} administrator", account_jid("admin"))).await;
    for (name, provider_username) in
        [("chief", "chief"), ("admin", "admin"), ("warden", "warden"), ("ann", "\u{ff41}nn")]
    {
        assert_eq!(sign_on(name, provider_username).await, "not-authorized", "{provider_username}");
    }

    let mut stranger = TestClient::new_online("stranger", user_config(access, "chief", PASSWORD)).await;
    run_ctl(access, &format!("user set-provider {} oidc", account_jid("chief"))).await;
    assert_closed_with(&mut stranger, "another identity provider").await;
    for name in ["chief", "ann"] {
        assert_eq!(sign_on(name, name).await, "OAUTHBEARER", "{name}");
        assert_eq!(login_outcome(&user_config(access, name, PASSWORD)).await, "not-authorized", "{name}");
        let refused = access.run_ctl(&["user", "passwd", &account_jid(name)], "mine\n").await;
        assert!(refused.stderr.contains("the provider oidc manages"), "{refused:?}");
    }
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn ldap_roles_are_revoked_when_the_provider_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &[person_ldif("ann"), group_ldif("admins", ["uid=ann"])].concat()).await;
    let settings = format!(
        "[authentication.ldap]\nurls = ['ldap://{}']\nca_file = {:?}\nbase_dn = '{BASE_DN}'\nbind_dn = 'cn=vesta,{BASE_DN}'\n\
         bind_password = '{SERVICE_PASSWORD}'\nroles.administrator = ['admins']",
        slapd.ldap_address, ca.certificate_path
    );
    let server = start_server(&settings).await;
    let access = &server.endpoints;
    set_providers(access, "ldap,internal").await;
    wait_until("ann's role", async || run_ctl(access, "role list").await.contains("ann@")).await;
    assert!(!access.run_ctl(&["console", "setup"], "").await.stderr.is_empty());

    set_providers(access, "internal").await;
    assert_eq!(run_ctl(access, "role list").await, "");
    assert!(run_ctl(access, "console setup").await.contains("/setup?token="));
}
