//! Tests who may destroy a message, at every entrance.
//!
//! | file | subject |
//! |---|---|
//! | `commands` | every command that destroys messages, for every role and token scope |
//! | `other_domains` | the copies that one domain keeps of another domain's messages |
//! | `users` | every way in which a user destroys messages |
//! | `sources` | keeps new code from destroying messages without a permit |
//! | `history` | content that poses as a retraction |
//! | `broadcasts` | the retraction of a broadcast |

mod broadcasts;
mod commands;
mod history;
mod other_domains;
mod sources;
mod users;

use serde_json::{Value, json};
use vesta_tests::deployment::{DOMAIN, SingleServer};

use crate::administration::{ApiClient, server_options};

/// The values of `modules.archive.retracted_messages`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Policy {
    Delete,
    Keep,
}

impl Policy {
    /// The settings with this policy. A temporary room's archive is deleted, so that only the policy can keep it.
    fn settings(self) -> String {
        let value = format!("{self:?}").to_lowercase();
        format!("modules.archive.retracted_messages = '{value}'\nmodules.archive.temporary_rooms = 'delete'")
    }
}

/// A server with a back end, and an administrator's access to it.
struct Site {
    server: SingleServer,
    api: ApiClient,
}

impl Site {
    async fn start(settings: &str) -> Self {
        let options = server_options(&format!("modules.back_end.enabled = true\n{settings}"));
        Self::of(SingleServer::start_with(&options).await).await
    }

    async fn of(server: SingleServer) -> Self {
        let api = ApiClient::new(&server.process, &server.endpoints, "administrator").await;
        Self { server, api }
    }

    /// The messages that an audited search finds in the archive of an account or room, newest first.
    async fn search(&self, owner: &str) -> Vec<Value> {
        let (field, domain) = match owner.split_once('@').expect("an address").1 {
            domain if domain.starts_with("rooms.") => ("room", DOMAIN),
            domain => ("account", domain),
        };
        let page = self.api.get(&format!("/archive?domain={domain}&reason=test&{field}={owner}")).await;
        page["items"].as_array().expect("a list").clone()
    }

    async fn has_text(&self, owner: &str, text: &str) -> bool {
        self.search(owner).await.iter().any(|message| message["body"] == text)
    }

    async fn add_account(&self, account: &str) {
        let new = json!({ "account": account, "password": vesta_tests::deployment::PASSWORD });
        self.api.request_ok("POST /users", new).await;
    }
}

fn retract(id: &str) -> String {
    format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>")
}
