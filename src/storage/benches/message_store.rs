//! Benchmarks the message store: CPU and bytes per appended row, CPU per page at the start, middle and end of an
//! archive, and CPU per pruned entry.
//!
//! ```text
//! cargo bench -p vesta-storage --bench message_store -- append sqlite 200000 512 1000
//! url=$(tests/support/services/postgres start)
//! cargo bench -p vesta-storage --bench message_store -- append $url 200000 512 1000
//! cargo bench -p vesta-storage --bench message_store -- pages sqlite 1000000
//! ```
//!
//! `append` takes the number of rows, the number of messages in flight, the number of accounts, and an optional rate in
//! messages per second. Without a rate, each completed message starts the next one. A message is two rows, its sender's
//! and its recipient's. CPU time covers this process and all processes named `postgres` on this machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use sqlx::{Connection, PgConnection, Row};
use tokio::sync::Semaphore;
use tokio::time::{Instant, MissedTickBehavior, interval};
use vesta_engine::message_store::{DedupHash, MessageEntry, StoredId, StoredQuery, View};
use vesta_engine::store::{Change, Credentials};
use vesta_engine::{Fence, Store, Timestamp};
use vesta_storage::{PostgresOptions, SqlStore};
use vesta_xmpp::{BareJid, Jid};

const SHARDS: u32 = 8;
const NOW: u64 = 1_767_225_600_000;

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    let number = |index: usize, default: u64| {
        arguments.get(index).map_or(default, |argument| argument.parse().expect("a number"))
    };
    let Some(database) = arguments.get(1) else {
        println!("say append or pages, and sqlite or the URL of a PostgreSQL server: see the documentation");
        return;
    };
    let location = DatabaseLocation::new(database).await;
    let store = Arc::new(location.open().await);
    match arguments[0].as_str() {
        "append" => {
            bench_append(&location, store.clone(), number(2, 200_000), number(3, 512), number(4, 1_000), number(5, 0))
                .await
        }
        "pages" => bench_paging(&location, store.clone(), number(2, 1_000_000)).await,
        other => panic!("{other} is neither append nor pages"),
    }
    store.close().await;
}

/// The benchmark's own directory or schema, which is left behind for inspection.
enum DatabaseLocation {
    Sqlite(PathBuf),
    Postgres { server: String, url: String },
}

impl DatabaseLocation {
    async fn new(database: &str) -> Self {
        let name = format!("bench_{}", std::process::id());
        if database == "sqlite" {
            let directory = std::env::temp_dir().join(name);
            std::fs::create_dir_all(&directory).expect("a directory");
            println!("in {}", directory.display());
            return DatabaseLocation::Sqlite(directory.join("log.db"));
        }
        let mut connection = PgConnection::connect(database).await.expect("the server answers");
        let sql = format!("CREATE SCHEMA {name}");
        sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).execute(&mut connection).await.expect("a schema");
        println!("in the schema {name}");
        DatabaseLocation::Postgres {
            server: database.into(),
            url: format!("{database}?options=-csearch_path%3D{name}"),
        }
    }

    async fn open(&self) -> SqlStore {
        match self {
            DatabaseLocation::Sqlite(path) => SqlStore::open_sqlite(path).await,
            DatabaseLocation::Postgres { url, .. } => SqlStore::open_postgres(url, PostgresOptions::default()).await,
        }
        .expect("the store opens")
    }

    /// Bytes that the database has written so far: to its files, or to its write-ahead log.
    async fn bytes_written(&self) -> u64 {
        match self {
            DatabaseLocation::Sqlite(_) => {
                let io = std::fs::read_to_string("/proc/self/io").expect("Linux");
                let line = io.lines().find_map(|line| line.strip_prefix("wchar: ")).expect("wchar");
                line.parse().expect("a number")
            }
            DatabaseLocation::Postgres { server, .. } => {
                let mut connection = PgConnection::connect(server).await.expect("the server answers");
                let sql = "SELECT (pg_current_wal_insert_lsn() - '0/0'::pg_lsn)::bigint AS bytes";
                let row = sqlx::query(sql).fetch_one(&mut connection).await.expect("a row");
                row.get::<i64, _>("bytes").unsigned_abs()
            }
        }
    }
}

/// CPU time of this process and of PostgreSQL's, in seconds.
#[derive(Clone, Copy)]
struct CpuTimes {
    this_process_seconds: f64,
    database_seconds: f64,
}

impl CpuTimes {
    fn now() -> Self {
        let mut database_seconds = 0.0;
        for process in std::fs::read_dir("/proc").expect("Linux").flatten() {
            let directory = process.path();
            if std::fs::read_to_string(directory.join("comm")).is_ok_and(|name| name.trim() == "postgres") {
                database_seconds += Self::process_cpu_seconds(&directory).unwrap_or(0.0);
            }
        }
        Self {
            this_process_seconds: Self::process_cpu_seconds("/proc/self".as_ref()).expect("Linux"),
            database_seconds,
        }
    }

    /// A process's CPU time in seconds, summed over its threads' counters. The per-process counter only resolves
    /// hundredths of a second.
    fn process_cpu_seconds(directory: &std::path::Path) -> Option<f64> {
        let threads = std::fs::read_dir(directory.join("task")).ok()?;
        let nanoseconds = threads.flatten().filter_map(|thread| {
            let schedule = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
            schedule.split(' ').next()?.parse::<f64>().ok()
        });
        Some(nanoseconds.sum::<f64>() / 1e9)
    }
}

fn jid(number: u64) -> BareJid {
    BareJid::parse(&format!("user{number}@montague.example")).expect("a JID")
}

fn fence(account: u64) -> Fence {
    Fence { shard: account as u32 % SHARDS, generation: 1, term: 1 }
}

async fn create_accounts(store: &SqlStore, count: u64) -> Vec<BareJid> {
    let accounts: Vec<_> = (0..count).map(jid).collect();
    let no_credentials = Credentials { verifiers: Default::default() };
    let created = accounts
        .iter()
        .zip(0..)
        .map(|(account, number)| store.create_account(fence(number), account, &no_credentials, Timestamp(NOW)));
    for created in futures_util::future::join_all(created).await {
        assert_eq!(created, Ok(true));
    }
    accounts
}

/// An entry with a 300-byte stanza, as in the load test.
fn entry(id: u64, peer: &BareJid) -> MessageEntry {
    let mut stanza = format!(
        "<message xmlns='jabber:client' from='{peer}/balcony' to='romeo@montague.example' type='chat' id='{id}'><body>"
    );
    while stanza.len() < 300 - 17 {
        stanza.push('x');
    }
    stanza += "</body></message>";
    MessageEntry {
        id: StoredId(id),
        peer: Jid::parse(&format!("{peer}/balcony")).expect("a JID"),
        ingress: Some(DedupHash(id.into())),
        origin: Some(DedupHash(u128::from(id) << 64)),
        archived: true,
        waiting: false,
        stanza: stanza.into(),
    }
}

async fn bench_append(
    location: &DatabaseLocation,
    store: Arc<SqlStore>,
    rows: u64,
    in_flight: u64,
    count: u64,
    rate: u64,
) {
    let accounts = create_accounts(&store, count).await;
    let permits = Arc::new(Semaphore::new(in_flight as usize * 2));
    let mut ticks = (rate > 0).then(|| interval(Duration::from_secs_f64(10.0 / rate as f64)));
    if let Some(ticks) = &mut ticks {
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    }
    let latencies = Arc::new(parking_lot::Mutex::new(Vec::with_capacity(rows as usize)));
    let cpu = CpuTimes::now();
    let written = location.bytes_written().await;
    let started = Instant::now();
    let mut rng = 1_u64;
    for message in 0..rows / 2 {
        if let Some(ticks) = &mut ticks
            && message % 10 == 0
        {
            ticks.tick().await;
        }
        rng = rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let sender = (rng >> 33) % count;
        // Each account sends to ten others.
        let recipient = (sender + 1 + (rng >> 20) % 10) % count;
        for (owner, peer) in [(sender, recipient), (recipient, sender)] {
            let permit = permits.clone().acquire_owned().await.expect("open");
            let change = Change::Log(entry(((NOW + message) << 20) + owner % 2, &accounts[peer as usize]));
            let latencies = latencies.clone();
            let submitted_at = Instant::now();
            let done = move |outcome| {
                assert_eq!(outcome, Ok(()));
                latencies.lock().push(submitted_at.elapsed());
                drop(permit);
            };
            store.submit(fence(owner), &accounts[owner as usize], vec![change], Box::new(done));
        }
    }
    let _all = permits.acquire_many(in_flight as u32 * 2).await.expect("open");
    let after = CpuTimes::now();
    let written = location.bytes_written().await - written;
    let per_row = |seconds: f64| seconds * 1e6 / rows as f64;
    let mut latencies = std::mem::take(&mut *latencies.lock());
    latencies.sort_unstable();
    let quantile = |part: f64| latencies[((latencies.len() - 1) as f64 * part) as usize];
    println!(
        "{rows} rows in {:.1?}: {:.1} + {:.1} µs of CPU and {} bytes written for each; durable after {:.1?} (median), {:.1?} (99 %)",
        started.elapsed(),
        per_row(after.this_process_seconds - cpu.this_process_seconds),
        per_row(after.database_seconds - cpu.database_seconds),
        written / rows,
        quantile(0.5),
        quantile(0.99),
    );
}

async fn bench_paging(location: &DatabaseLocation, store: Arc<SqlStore>, rows: u64) {
    bench_append(location, store.clone(), 20_000, 512, 100, 0).await;
    let romeo = create_archive_owner(&store).await;
    // Nine in ten messages come from one contact, the rest from a thousand contacts.
    let peers: Vec<_> = (0..1_000).map(jid).collect();
    let id_at = |number: u64| StoredId((NOW + number * 1_000) << 20);
    for first in (0..rows).step_by(1_000) {
        let peer = |number: u64| &peers[if number.is_multiple_of(10) { (number / 10 % 1_000) as usize } else { 0 }];
        let changes =
            (first..(first + 1_000).min(rows)).map(|number| Change::Log(entry(id_at(number).0, peer(number))));
        store.write(fence(0), &romeo, changes.collect()).await.expect("written");
    }
    let all = StoredQuery {
        view: View::Archived,
        peer: None,
        after: None,
        before: None,
        ids: None,
        limit: 50,
        backwards: false,
    };
    let rare = StoredQuery { peer: Some(peers[500].clone().into()), ..all.clone() };
    let frequent = StoredQuery { peer: Some(peers[0].clone().into()), ..all.clone() };
    let middle = Some(id_at(rows / 2));
    let ids = Some((0..50).map(|number| id_at(number * (rows / 50))).collect());
    let queries = [
        ("first page", all.clone()),
        ("page behind the middle", StoredQuery { after: middle, ..all.clone() }),
        ("page before the middle", StoredQuery { before: middle, backwards: true, ..all.clone() }),
        ("last page", StoredQuery { backwards: true, ..all.clone() }),
        ("first page of a frequent contact", frequent.clone()),
        ("page of a frequent contact behind the middle", StoredQuery { after: middle, ..frequent.clone() }),
        ("last page of a frequent contact", StoredQuery { backwards: true, ..frequent }),
        ("first page of a rare contact", rare.clone()),
        ("page of a rare contact behind the middle", StoredQuery { after: middle, ..rare.clone() }),
        ("last page of a rare contact", StoredQuery { backwards: true, ..rare }),
        ("fifty ids", StoredQuery { ids, ..all.clone() }),
        ("what waits, of which there is nothing", StoredQuery { view: View::Waiting, ..all }),
    ];
    for (name, query) in queries {
        let cpu = CpuTimes::now();
        let times = 500;
        let mut found = 0;
        for _ in 0..times {
            found = store.log_page(&romeo, &query).await.expect("reads").len();
        }
        let after = CpuTimes::now();
        let per_page = |seconds: f64| seconds * 1e6 / f64::from(times);
        let this_process = per_page(after.this_process_seconds - cpu.this_process_seconds);
        let database = per_page(after.database_seconds - cpu.database_seconds);
        println!("{name}: {found} entries, {this_process:.0} + {database:.0} µs of CPU");
    }
    bench_prune(&store, id_at(rows / 2)).await;
}

/// Measures the cost of pruning part of a long archive.
async fn bench_prune(store: &SqlStore, before: StoredId) {
    let cpu = CpuTimes::now();
    let mut pruned = 0;
    for _ in 0..20 {
        pruned += store.log_prune("montague.example", before, 500).await.expect("pruned");
    }
    let after = CpuTimes::now();
    let per_entry = |seconds: f64| seconds * 1e6 / pruned as f64;
    let this_process = per_entry(after.this_process_seconds - cpu.this_process_seconds);
    let database = per_entry(after.database_seconds - cpu.database_seconds);
    println!("{pruned} entries pruned, {this_process:.1} + {database:.1} µs of CPU for each");
}

async fn create_archive_owner(store: &SqlStore) -> BareJid {
    let romeo = BareJid::parse("romeo@montague.example").expect("a JID");
    let no_credentials = Credentials { verifiers: Default::default() };
    assert_eq!(store.create_account(fence(0), &romeo, &no_credentials, Timestamp(NOW)).await, Ok(true));
    romeo
}
