//! Commands that report a domain's usage history, as recorded by `statistics`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::command_registry::Role::{Operator, Viewer};
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::services::statistics;
use crate::types::{DAY_MS, Day, Domain, Done, OneDomain, Page, now};

/// A refresh measures a domain's storage at most once in this time.
const STORAGE_INTERVAL_SECONDS: u64 = 600;
const DEFAULT_DAYS: u16 = 30;
const DAYS_MAX: u16 = 3660;

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define("analytics.daily", "GET /domains/{domain}/analytics/daily", Viewer, "Daily figures", list_daily_figures)
        .describe_group("Read the daily statistics");
    registry.define(
        "analytics.rooms",
        "GET /domains/{domain}/analytics/rooms",
        Viewer,
        "Busiest rooms",
        list_room_activity,
    );
    registry.define(
        "analytics.clients",
        "GET /domains/{domain}/analytics/clients",
        Viewer,
        "Client software. Counts the users of the last 30 days by their last client.",
        list_client_usage,
    );
    registry.define(
        "analytics.refresh",
        "POST /domains/{domain}/analytics/refresh",
        Operator,
        "Refresh. Updates today's figures now. Storage use is measured in the background, at most every 10 minutes.",
        refresh_statistics,
    );
}

#[derive(Deserialize, JsonSchema)]
struct DayRange {
    /// The domain to report on.
    domain: Domain,
    /// How many days to include, at most 3660. Default: 30.
    days: Option<u16>,
}

impl DayRange {
    /// The first day of the range that ends today, in days since the Unix epoch.
    fn first_day(&self) -> u64 {
        let day_count = self.days.unwrap_or(DEFAULT_DAYS).clamp(1, DAYS_MAX);
        let today = now() / DAY_MS;
        today + 1 - u64::from(day_count)
    }
}

#[derive(Serialize, JsonSchema)]
struct DailyFigures {
    day: Day,
    daily_active: u64,
    /// Accounts with a session in the 30 days up to this one.
    monthly_active: u64,
    /// Messages with a body that the domain's users have sent.
    messages: u64,
    logins: u64,
    new_accounts: u64,
    accounts: u64,
    /// Stored messages, vCards and pubsub items, without indexes and uploaded files.
    #[schemars(extend("format" = "bytes"))]
    storage: u64,
}

async fn list_daily_figures(call: Call, range: DayRange) -> Result<Page<DailyFigures>> {
    call.require_host(range.domain.as_str())?;
    let first = range.first_day();
    let values = call.store.daily_totals(range.domain.as_str(), first).await?;
    let figures = |day| {
        let value = |metric: &str| values.get(&(day, metric.to_owned())).copied().unwrap_or(0);
        DailyFigures {
            day: Day(day),
            daily_active: value("daily_active"),
            monthly_active: value("monthly_active"),
            messages: value("messages"),
            logins: value("logins"),
            new_accounts: value("new_accounts"),
            accounts: value("accounts"),
            storage: value("storage"),
        }
    };
    Ok((first..=now() / DAY_MS).rev().map(figures).collect())
}

#[derive(Serialize, JsonSchema)]
struct RoomActivity {
    #[schemars(extend("format" = "room"))]
    room: String,
    messages: u64,
}

async fn list_room_activity(call: Call, range: DayRange) -> Result<Page<RoomActivity>> {
    call.require_host(range.domain.as_str())?;
    let rooms = call.store.busiest_rooms(range.domain.as_str(), range.first_day(), now() / DAY_MS).await?;
    Ok(rooms.into_iter().map(|(room, messages)| RoomActivity { room, messages }).collect())
}

#[derive(Serialize, JsonSchema)]
struct ClientUsage {
    client: String,
    users: u64,
}

async fn list_client_usage(call: Call, OneDomain { domain }: OneDomain) -> Result<Page<ClientUsage>> {
    call.require_host(domain.as_str())?;
    let clients = call.store.client_counts(domain.as_str()).await?;
    Ok(clients.into_iter().map(|(client, users)| ClientUsage { client, users }).collect())
}

async fn refresh_statistics(call: Call, OneDomain { domain }: OneDomain) -> Result<Done> {
    call.require_host(domain.as_str())?;
    call.query_all_routers::<()>(Request::FlushStatistics).await?;
    statistics::apply_activity_early(&call).await?;
    statistics::roll_up(&call, domain.as_str()).await?;
    let refresh_count = call.increment_counter(&format!("storage of {domain}"), STORAGE_INTERVAL_SECONDS).await?;
    let is_first_in_interval = refresh_count == 1;
    if is_first_in_interval {
        let admin = call.admin.clone();
        call.router.spawn(async move {
            if let Err(error) = statistics::measure_host(&admin, domain.as_str()).await {
                tracing::warn!(%domain, %error, "cannot measure the domain's storage");
            }
        });
    }
    done!("analytics-refreshed", "Updated today's figures.")
}
