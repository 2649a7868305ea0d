//! Exports and erases everything about one account.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use object_store::ObjectStoreExt;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use vesta_engine::Store;
use vesta_engine::log::LogId;
use vesta_migration::personal::{self, RoomMessages};
use vesta_migration::xep0227::{Dialect, Exporter};
use vesta_modules::stored::{self, Upload};
use vesta_modules::xep0045_muc::erase_request;
use vesta_wire::administration::AccountAction;
use vesta_xmpp::{BareJid, Element, ns};

use super::{OneAccount, users};
use crate::Admin;
use crate::access::Role::Administrator;
use crate::error::{Result, missing, optional};
use crate::registry::{Call, Effect, Registry, text_of};
use crate::types::{Account, Done, done};

/// Rows of the audit log that one statement looks at.
const AUDIT_STEP: u64 = 10_000;

pub(super) fn register(registry: &mut Registry) {
    let text = "Export data. Downloads everything about the account, with its messages and files, as a ZIP archive.";
    let command = registry.add("user.export", "GET /users/{account}/export", Administrator, text, export);
    command.effect = Effect::AuditedRead;
    command.download = Some(download);
    let text = "Erase. Removes the account, and also its messages in rooms and in others' archives, its entries in rosters, and its name in the audit log.";
    registry.add("user.erase", "DELETE /users/{account}/personal-data", Administrator, text, erase);
}

async fn export(call: Call, OneAccount { account }: OneAccount) -> Result<Value> {
    users::check(&call, &account).await?;
    Ok(json!({ "account": account }))
}

/// Writes to a response's body.
struct Pipe(mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(bytes.into())).map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn download(admin: Arc<Admin>, output: Value) -> Response {
    let Ok(account) = BareJid::parse(&text_of(&output["account"])) else {
        return missing("such account").into_response();
    };
    let name = account.as_str().replace(|it: char| !it.is_ascii_alphanumeric() && !".@-".contains(it), "_");
    let ((sender, mut parts), runtime) = (mpsc::channel(4), tokio::runtime::Handle::current());
    // It ends with the response, whose receiver it writes to.
    tokio::task::spawn_blocking(move || {
        let exporter = Exporter { runtime: &runtime, store: &admin.store, dialect: Dialect::Personal };
        match personal::export(
            &exporter,
            &admin.files,
            &account,
            BufWriter::with_capacity(1 << 16, Pipe(sender.clone())),
        ) {
            Ok(0) => {}
            Ok(count) => {
                tracing::warn!(%account, count, "an export lacks uploaded files; its missing-files.txt says why")
            }
            Err(error) => {
                tracing::warn!(%account, %error, "an export has failed");
                // The client sees a broken download, unless it has gone.
                let _ = sender.blocking_send(Err(io::Error::other(error)));
            }
        }
    });
    let headers = [
        (header::CONTENT_TYPE, "application/zip".into()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.zip\"")),
    ];
    (headers, Body::from_stream(futures_util::stream::poll_fn(move |context| parts.poll_recv(context)))).into_response()
}

#[derive(Deserialize, JsonSchema)]
struct Erase {
    /// The account, as user@domain. It may have been removed already.
    account: Account,
    /// Lets other users and rooms keep the messages that they have exchanged with the account.
    #[serde(default)]
    keep_conversations: bool,
}

/// Every step can be repeated, so running the command again completes an erasure that was interrupted.
async fn erase(call: Call, Erase { account, keep_conversations }: Erase) -> Result<Done> {
    call.check_host(account.domain())?;
    let (uploads, existed) =
        (stored::uploads(&*call.store, &account).await?, call.store.account_exists(&account).await?);
    if existed {
        call.act(&account, AccountAction::Remove).await?;
    }
    // Without a time, this takes only the logs of removed accounts.
    while call.store.log_prune("", LogId(0), 2_000).await? > 0 {}
    let left = delete_files(&call, &uploads).await;
    let holders = call.store.roster_holders(&account).await?;
    for holder in holders.iter().filter_map(|holder| BareJid::parse(holder).ok()) {
        let item = Element::new(ns::ROSTER, "item").with("jid", account.as_str()).with("subscription", "remove");
        optional(call.ask_as_owner(&holder, true, Element::new(ns::ROSTER, "query").with_child(item)).await)?;
    }
    let messages = if keep_conversations {
        0
    } else {
        call.store.erase_conversations(&account).await? + erase_in_rooms(&call, &account).await?
    };
    erase_records(&call, &account).await?;
    let start = if existed {
        format!("Erased {account}")
    } else {
        format!("There is no account {account}. Erased what was left")
    };
    let later = if left > 0 {
        format!(" A connection manager deletes {left} more files at its next sweep.")
    } else {
        String::new()
    };
    done(format!(
        "{start}: {} files, {} roster entries, and {messages} messages elsewhere.{later}",
        uploads.len() - left,
        holders.len()
    ))
}

/// Returns how many are left to the connection managers' sweep.
async fn delete_files(call: &Call, uploads: &[Upload]) -> usize {
    let Ok(files) = &call.files else { return uploads.len() };
    let mut left = 0;
    for upload in uploads {
        if let Err(error) = files.delete(&personal::object(upload)).await {
            tracing::warn!(%error, "cannot delete an erased account's file; the next sweep retries");
            left += 1;
        }
    }
    left
}

async fn erase_in_rooms(call: &Call, account: &BareJid) -> Result<u64> {
    let (mut messages, mut count, mut previous) = (RoomMessages::new(&call.store, account), 0, None::<BareJid>);
    loop {
        let next = messages.next().await?;
        // A room is told after its last part, so that it cannot load a message again.
        if let Some(room) = previous.take_if(|room| next.as_ref().is_none_or(|(other, _)| other != room))
            && call.host_of(room.domain()).is_some()
        {
            optional(call.ask(&room, true, erase_request(account)).await)?;
        }
        let Some((room, part)) = next else { return Ok(count) };
        count += call.store.delete_messages(&room, &Vec::from_iter(part.iter().map(|message| message.id))).await?;
        previous = Some(room);
    }
}

/// The erasure's own audit entry stays, as its proof.
async fn erase_records(call: &Call, account: &BareJid) -> Result<()> {
    let (bare, full) = (format!("\"{account}\""), format!("\"{account}/"));
    let sql = "DELETE FROM webhook_deliveries WHERE replace(replace(body, $1, ''), $2, '') <> body";
    call.store.query(sql, &[bare.as_str().into(), full.as_str().into()]).await?;
    let last = call
        .store
        .query("SELECT COALESCE(MAX(id), 0) AS id FROM audit_log", &[])
        .await?
        .first()
        .map_or(Ok(0), |row| row.number("id"))?;
    // The rest of an input may be the user's name or email address.
    let inputs = "UPDATE audit_log SET input = '{\"erased\":true}', outcome = replace(outcome, $5, '(erased)') \
                  WHERE id BETWEEN $1 AND $2 AND command <> 'user.erase' AND replace(replace(input, $3, ''), $4, '') <> input";
    let actors = "UPDATE audit_log SET actor = '(erased)' WHERE id BETWEEN $1 AND $2 AND actor = $3";
    for first in (0..=last).step_by(AUDIT_STEP as usize) {
        let (first, end) = (first.into(), (first + AUDIT_STEP - 1).into());
        call.store
            .query(inputs, &[first, end, bare.as_str().into(), full.as_str().into(), account.as_str().into()])
            .await?;
        call.store.query(actors, &[first, end, account.as_str().into()]).await?;
    }
    Ok(())
}
