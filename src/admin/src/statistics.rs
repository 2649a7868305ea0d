//! Daily roll-ups per domain. Each router adds its own counts. The totals that need a query are computed by whichever router gets
//! the lease. The same periodic job deletes expired rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use vesta_engine::Session;
use vesta_xmpp::{BareJid, Jid};

use crate::Admin;
use crate::error::Result;
use crate::types::{DAY_MS, now};

const FLUSH_INTERVAL: Duration = Duration::from_secs(10);
const ROLL_UP_SECONDS: u64 = 300;
/// Accounts per statement.
const BATCH: usize = 500;
/// The pause between the statements that measure storage.
const MEASURING_PAUSE: Duration = Duration::from_millis(20);

pub(crate) async fn run(admin: Arc<Admin>) {
    let report = |outcome: Result<()>| {
        if let Err(error) = outcome {
            tracing::debug!(%error, "cannot update the statistics; some counts may be missing");
        }
    };
    let counting = async {
        let mut day = now() / DAY_MS;
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            report(flush(&admin).await);
            // Sessions that last over midnight make their accounts active on the new day.
            if std::mem::replace(&mut day, now() / DAY_MS) != day {
                let mut online = BTreeMap::new();
                admin.router.visit_sessions(None, |it| {
                    drop(online.insert(it.session.jid.bare_str().into(), client_of(it.session)))
                });
                report(mark_active(&admin, online).await);
            }
        }
    };
    let computing = async {
        loop {
            if let Err(error) = crate::audit::retention::apply(&admin).await {
                tracing::warn!(%error, "cannot delete expired audit entries; retrying in a minute");
            }
            tokio::time::sleep(Duration::from_secs(60)).await;
            report(periodic(&admin).await);
        }
    };
    tokio::join!(counting, computing);
}

async fn periodic(admin: &Admin) -> Result<()> {
    if admin.count("roll-up", ROLL_UP_SECONDS).await? > 1 {
        return Ok(());
    }
    for host in admin.hosts() {
        roll_up(admin, &host).await?;
    }
    let old = now() - DAY_MS;
    admin.store.query("DELETE FROM admin_counters WHERE until < $1", &[old.into()]).await?;
    admin.store.query("DELETE FROM admin_tokens WHERE expires_at < $1", &[old.into()]).await?;
    admin.store.query("DELETE FROM runtime_settings WHERE key = 'ban' AND CAST(CASE key WHEN 'ban' THEN value END AS BIGINT) < $1", &[old.into()]).await?;
    if admin.count(&format!("storage {}", now() / DAY_MS), DAY_MS / 1000).await? == 1 {
        for host in admin.hosts() {
            measure_storage(admin, &host).await?;
        }
    }
    Ok(())
}

/// The client's name: the site in its entity capabilities, or else the beginning of its resource.
pub(crate) fn client_of(session: &Session) -> String {
    let presence = session.available.as_ref().and_then(|available| available.stanza.to_element().ok());
    let node = presence.as_ref().and_then(|it| it.child("http://jabber.org/protocol/caps", "c")?.attribute("node"));
    let site =
        node.map(|node| node.rsplit("://").next().unwrap_or(node).trim_start_matches("www.").trim_end_matches('/'));
    let prefix = || Some(session.jid.resource().split_once('.')?.0);
    site.or_else(prefix).unwrap_or("unknown").chars().take(60).collect()
}

/// Adds this router's counts to the database.
pub(crate) async fn flush(admin: &Admin) -> Result<()> {
    let (mut sums, mut active) = (BTreeMap::<(String, &str, String), u64>::new(), BTreeMap::new());
    for counts in admin.router.inspection.usage.take() {
        let mut add = |domain: &str, metric, subject: &str, count| {
            if let Some(host) = admin.host_of(domain) {
                *sums.entry((host, metric, subject.into())).or_default() += count;
            }
        };
        counts.messages.iter().for_each(|(domain, count)| add(domain, "messages", "", *count));
        for (room, count) in counts.rooms.iter().filter_map(|(room, count)| Some((Jid::parse(room).ok()?, *count))) {
            add(room.domain(), "room", room.as_str(), count);
        }
        for (account, count) in counts.logins.iter().filter_map(|(it, count)| Some((BareJid::parse(it).ok()?, *count)))
        {
            add(account.domain(), "logins", "", count);
            let mut newest = (0, "unknown".to_owned());
            admin.router.visit_sessions(Some(&account), |it| {
                newest = newest.clone().max((it.session.bound_at.0, client_of(it.session)))
            });
            active.insert(account.to_string(), newest.1);
        }
    }
    let sql = admin.store.dialect(
        "INSERT INTO statistics AS s (domain, metric, day, subject, value) SELECT e ->> 0, e ->> 1, $2, e ->> 2, (e ->> 3)::bigint \
         FROM json_array_elements($1::json) e ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = s.value + excluded.value",
        "INSERT INTO statistics AS s (domain, metric, day, subject, value) SELECT e.value ->> 0, e.value ->> 1, $2, e.value ->> 2, e.value ->> 3 \
         FROM json_each($1) e WHERE true ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = s.value + excluded.value",
    );
    let rows: Vec<_> =
        sums.iter().map(|((host, metric, subject), count)| json!([host, metric, subject, count])).collect();
    for rows in rows.chunks(BATCH) {
        admin.store.query(sql, &[json!(rows).to_string().as_str().into(), (now() / DAY_MS).into()]).await?;
    }
    mark_active(admin, active).await
}

/// `clients` has each account's client.
async fn mark_active(admin: &Admin, clients: BTreeMap<String, String>) -> Result<()> {
    let sql = admin.store.dialect(
        "INSERT INTO account_activity (account, domain, seen_at, client) SELECT a.account, a.domain, $2, e ->> 1 \
         FROM json_array_elements($1::json) e JOIN accounts a ON a.account = e ->> 0 \
         ON CONFLICT (account) DO UPDATE SET seen_at = excluded.seen_at, client = excluded.client",
        "INSERT INTO account_activity (account, domain, seen_at, client) SELECT a.account, a.domain, $2, e.value ->> 1 \
         FROM json_each($1) e CROSS JOIN accounts a WHERE a.account = e.value ->> 0 \
         ON CONFLICT (account) DO UPDATE SET seen_at = excluded.seen_at, client = excluded.client",
    );
    for rows in Vec::from_iter(clients).chunks(BATCH) {
        admin.store.query(sql, &[json!(rows).to_string().as_str().into(), now().into()]).await?;
    }
    Ok(())
}

/// Computes today's totals of a virtual host.
pub(crate) async fn roll_up(admin: &Admin, host: &str) -> Result<()> {
    // Yesterday's new accounts too, because the last ones came after its last roll-up.
    let sql = "INSERT INTO statistics (domain, metric, day, subject, value) SELECT * FROM ( \
        SELECT $1, 'accounts', $2, '', COUNT(*) FROM accounts WHERE domain = $1 \
        UNION ALL SELECT $1, 'new_accounts', $2, '', COUNT(*) FROM accounts WHERE domain = $1 AND created_at >= $3 \
        UNION ALL SELECT $1, 'new_accounts', $2 - 1, '', COUNT(*) FROM accounts \
            WHERE domain = $1 AND created_at >= $3 - 86400000 AND created_at < $3 \
        UNION ALL SELECT $1, 'daily_active', $2, '', COUNT(*) FROM account_activity WHERE domain = $1 AND seen_at >= $3 \
        UNION ALL SELECT $1, 'monthly_active', $2, '', COUNT(*) FROM account_activity WHERE domain = $1 AND seen_at >= $4 \
        ) AS totals WHERE true ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = excluded.value";
    let today = now() / DAY_MS;
    let month = (today - 29) * DAY_MS;
    admin.store.query(sql, &[host.into(), today.into(), (today * DAY_MS).into(), month.into()]).await?;
    let sql = "DELETE FROM statistics WHERE domain = $1 AND metric = 'client' AND day = $2";
    admin.store.query(sql, &[host.into(), today.into()]).await?;
    let sql = "INSERT INTO statistics (domain, metric, day, subject, value) SELECT * FROM ( \
        SELECT $1, 'client', $2, client, COUNT(*) AS users FROM account_activity WHERE domain = $1 AND seen_at >= $3 \
        GROUP BY client ORDER BY users DESC LIMIT 100) AS clients WHERE true ON CONFLICT DO NOTHING";
    admin.store.query(sql, &[host.into(), today.into(), month.into()]).await?;
    // Of the finished days, only the busiest rooms are kept.
    let sql = "DELETE FROM statistics WHERE domain = $1 AND metric = 'room' AND day = $2 AND subject NOT IN \
        (SELECT subject FROM statistics WHERE domain = $1 AND metric = 'room' AND day = $2 ORDER BY value DESC LIMIT 100)";
    admin.store.query(sql, &[host.into(), (today - 1).into()]).await?;
    Ok(())
}

/// Sums the stored messages, values and items of a virtual host and its services, a few accounts at a time.
pub(crate) async fn measure_storage(admin: &Admin, host: &str) -> Result<()> {
    let sql = "SELECT a.account, CAST( \
        COALESCE((SELECT SUM(length(e.stanza)) FROM log_entries e WHERE e.owner = (SELECT number FROM logs WHERE account = a.account)), 0) \
        + COALESCE((SELECT SUM(length(value)) FROM account_data WHERE account = a.account), 0) \
        + COALESCE((SELECT SUM(length(value)) FROM collection_items WHERE account = a.account), 0) AS BIGINT) AS bytes \
        FROM accounts a WHERE a.domain = $1 AND a.account > $2 ORDER BY a.account LIMIT 100";
    let services: BTreeSet<_> =
        admin.router.engine().routes().domains(vesta_engine::DomainKind::Service).map(str::to_owned).collect();
    let mut bytes = 0;
    for domain in services
        .iter()
        .map(String::as_str)
        .filter(|it| admin.host_of(it).as_deref() == Some(host))
        .chain([host])
        .collect::<Vec<_>>()
    {
        let mut after = String::new();
        while let rows = admin.store.query(sql, &[domain.into(), after.as_str().into()]).await?
            && let Some(last) = rows.last()
        {
            after = last.text("account")?;
            bytes += rows.iter().map(|row| row.number("bytes")).sum::<std::result::Result<u64, _>>()?;
            tokio::time::sleep(MEASURING_PAUSE).await;
        }
    }
    let sql = "INSERT INTO statistics (domain, metric, day, subject, value) VALUES ($1, 'storage', $2, '', $3) \
               ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = excluded.value";
    admin.store.query(sql, &[host.into(), (now() / DAY_MS).into(), bytes.into()]).await?;
    Ok(())
}
