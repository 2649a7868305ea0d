//! `vesta ctl status`: the server's health, domains, sessions and problems on one screen.

use futures_util::future::join_all;
use serde_json::{Value, json};
use vesta_admin::registry::text_of;
use vesta_wire::grpc::AdministrationClient;

use super::request::call_command;
use crate::command::common::{Failure, output};

/// One part of the status.
struct Part {
    name: &'static str,
    /// The administration command that reports this part.
    command: &'static str,
    /// Turns the command's result into lines.
    describe: fn(&Value) -> Vec<String>,
}

const PARTS: [Part; 4] = [
    Part { name: "server", command: "cluster.health", describe: describe_server },
    Part { name: "domains", command: "domain.list", describe: describe_domains },
    Part { name: "sessions", command: "session.count", describe: describe_sessions },
    Part { name: "problems", command: "cluster.problems", describe: describe_problems },
];

/// Prints every part that the server can answer, also during an outage.
pub(super) async fn run(server: &AdministrationClient, as_json: bool) -> Result<(), Failure> {
    let results = join_all(PARTS.map(|part| call_command(server, part.command, json!({})))).await;
    let mut status = json!({});
    let is_complete = results.iter().all(Result::is_ok);
    for (part, result) in PARTS.into_iter().zip(results) {
        status[part.name] = result.unwrap_or_else(|error| json!({ "error": error.to_string() }));
    }
    if items(&status["problems"]).iter().any(|problem| problem["severity"] == "critical") {
        status["server"]["status"] = "degraded".into();
    }
    if status["server"]["shards_without_leader"].as_u64().is_some_and(|count| count > 0) {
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
    for Part { name, describe, .. } in PARTS {
        let result = &status[name];
        let lines = match result["error"].as_str() {
            Some(error) => vec![format!("unknown: {error}")],
            None => describe(result),
        };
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

fn describe_sessions(count: &Value) -> Vec<String> {
    vec![format!("{} (users: {})", count["sessions"], count["users"])]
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
