//! Writes and verifies the data that transcripts cannot create: roles, tokens, locks, groups, run-time settings, the
//! audit log and uploaded files.

use vesta_client::xmpp::ns;
use vesta_tests::deployment::Endpoints;
use vesta_tests::player::TestClient;
use vesta_tests::process::Process;
use vesta_tests::transcript::PlaceholderValues;

use crate::administration::console_url;
use crate::fixtures::{ctl_json, run_ctl};
use crate::login::login_outcome;

const PUBLIC_URL: &str = "https://chat.vesta.example";
/// Settings that open the listeners on free ports, and disable the expiry of uploaded files.
pub const WEB_SETTINGS: &str = "console.http = '127.0.0.1:0'\nweb.http = ['127.0.0.1:0']\nweb.https = ['127.0.0.1:0']\n\
    web.public_url = 'https://chat.vesta.example'\nmodules.upload.keep_seconds = 0";
const FILE_CONTENT: &str = "A plague o' both your houses";

fn http_client() -> reqwest::Client {
    reqwest::Client::builder().no_proxy().build().expect("a client")
}

pub async fn write_data(access: &Endpoints, host: &str, ids: &mut PlaceholderValues) {
    for name in ["mercutio", "benvolio", "prince", "paris"] {
        access.add_user(&format!("{name}@{host}")).await;
    }
    for command in [
        format!("role grant prince@{host} operator"),
        format!("user lock paris@{host}"),
        format!("group create {host} Court"),
        format!("group add {host} Court prince@{host}"),
        "domain add mantua.example".into(),
    ] {
        run_ctl(access, &command).await;
    }
    let issued = ctl_json(access, "token create script viewer --lifetime 3650d").await;
    ids.0.insert("token".into(), issued["token"].as_str().expect("a token").into());
}

pub async fn verify_data(access: &Endpoints, router: &Process, host: &str, ids: &PlaceholderValues) {
    for (command, expected) in [
        ("role list".into(), "prince@"),
        (format!("group show {host} Court"), "prince@"),
        ("domain list".into(), "mantua.example"),
        ("audit list".into(), "user.lock"),
    ] {
        assert!(run_ctl(access, &command).await.contains(expected), "{command}");
    }
    let users = http_client().get(format!("{}/api/v1/users", console_url(router))).bearer_auth(&ids.0["token"]);
    assert_eq!(users.send().await.expect("a response").status(), 200);
    let paris = access.client_config(&format!("paris@{host}"), 0);
    assert_eq!(login_outcome(&paris).await, "not-authorized");
    run_ctl(access, &format!("user unlock paris@{host}")).await;
    TestClient::new_logged_in("paris", paris).await;
}

pub async fn upload(access: &Endpoints, process: &mut Process, host: &str, ids: &mut PlaceholderValues) {
    let mut user = TestClient::new_logged_in("prince", access.client_config(&format!("prince@{host}"), 0)).await;
    let request = format!("<request xmlns='{}' filename='curse.txt' size='{}'/>", ns::HTTP_UPLOAD, FILE_CONTENT.len());
    let response = user.send_iq(&format!("type='get' to='upload.{host}'"), &request).await;
    let slot = response.child(ns::HTTP_UPLOAD, "slot").expect("a slot");
    let [put, get] =
        ["put", "get"].map(|name| slot.child(ns::HTTP_UPLOAD, name)?.attribute("url")?.strip_prefix(PUBLIC_URL));
    let url = format!("http://{}{}", crate::web::listener_address(process, "http").await, put.expect("a URL"));
    assert_eq!(http_client().put(url).body(FILE_CONTENT).send().await.expect("a response").status(), 201);
    ids.0.insert("file".into(), get.expect("a URL").into());
}

pub async fn download(process: &mut Process, ids: &PlaceholderValues) {
    let response = http_client()
        .get(format!("http://{}{}", crate::web::listener_address(process, "http").await, ids.0["file"]))
        .send()
        .await;
    assert_eq!(response.expect("a response").text().await.expect("text"), FILE_CONTENT);
}
