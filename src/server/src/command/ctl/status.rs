//! `vesta ctl status`: the server's health, domains, sessions and problems on one screen.

use futures_util::future::join_all;
use serde_json::{Value, json};
use vesta_admin::registry::text_of;
use vesta_wire::grpc::AdministrationClient;

use super::request::call_command;
use crate::command::common::{Failure, output};

/// Each part's name, its command, and the function that makes lines of the result.
type Part = (&'static str, &'static str, fn(&Value) -> Vec<String>);

const PARTS: [Part; 4] = [
    ("server", "cluster.health", describe_server),
    ("domains", "domain.list", describe_domains),
    ("sessions", "session.count", |count| vec![format!("{} (users: {})", count["sessions"], count["users"])]),
    ("problems", "cluster.problems", describe_problems),
];

/// Prints every part that the server can answer, also during an outage.
pub(super) async fn run(server: &AdministrationClient, as_json: bool) -> Result<(), Failure> {
    let results = join_all(PARTS.map(|(_, command, _)| call_command(server, command, json!({})))).await;
    let mut status = json!({});
    let is_complete = results.iter().all(Result::is_ok);
    for ((name, ..), result) in PARTS.into_iter().zip(results) {
        status[name] = result.unwrap_or_else(|error| json!({ "error": error.to_string() }));
    }
    if items(&status["problems"]).iter().any(|problem| problem["severity"] == "critical") {
        status["server"]["status"] = "degraded".into();
    }
    if status["server"]["shards_without_leader"].as_u64() > Some(0) {
        status["sessions"] = json!({ "error": "some shards have no leader" });
    }
    if as_json {
        output::print_json(&status)
    } else {
        print(&status)
    }
    if !is_complete || status["server"]["status"] == "degraded" {
        return Err(Failure::Unreachable("the server needs attention".into()));
    }
    Ok(())
}

fn print(status: &Value) {
    for (name, _, describe) in PARTS {
        let part = &status[name];
        let lines = part["error"].as_str().map_or_else(|| describe(part), |error| vec![format!("unknown: {error}")]);
        for (index, line) in lines.iter().enumerate() {
            output::print_line(format_args!("{:<10}{line}", if index == 0 { name } else { "" }));
        }
    }
}

fn items(page: &Value) -> &[Value] {
    page["items"].as_array().map_or(&[], Vec::as_slice)
}

fn describe_server(health: &Value) -> Vec<String> {
    let kind = if health["single"] == true { "one process" } else { "a cluster" };
    vec![format!("{}: Vesta {}, {kind}", text_of(&health["status"]), text_of(&health["version"]))]
}

fn describe_domains(page: &Value) -> Vec<String> {
    let names = Vec::from_iter(items(page).iter().map(|domain| text_of(&domain["name"]))).join(", ");
    vec![if page["next"].is_null() { names } else { format!("{names}, … ({} in all)", page["total"]) }]
}

fn describe_problems(page: &Value) -> Vec<String> {
    let line = |problem: &Value| {
        let fields = ["severity", "kind", "subject", "detail"].map(|field| text_of(&problem[field]));
        Vec::from_iter(fields.into_iter().filter(|text| !text.is_empty())).join(": ")
    };
    match items(page) {
        [] => vec!["none".into()],
        problems => problems.iter().map(line).collect(),
    }
}
