//! Invitations, reports of abuse, and banned addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_modules::xep0377_spam_reports::ADMINISTRATION;
use vesta_modules::xep0401_invitations::{NAMESPACE, service_address};
use vesta_xmpp::Element;

use super::{OneDomain, attribute};
use crate::access::Role::{Operator, UserManager, Viewer};
use crate::error::{Result, invalid};
use crate::registry::{Call, Effect, Registry};
use crate::settings::BAN;
use crate::types::{Address, Domain, Done, Page, Paging, Period, Time, done, now};

pub(super) fn register(registry: &mut Registry) {
    registry.add("invite.list", "GET /domains/{domain}/invitations", UserManager, "Invitations", invitations);
    registry.add(
        "invite.create",
        "POST /invitations",
        UserManager,
        "Create invitation. It needs modules.invitations.accounts.",
        invite,
    );
    registry.add("invite.revoke", "DELETE /domains/{domain}/invitations/{id}", UserManager, "Revoke", revoke);
    registry.add("report.list", "GET /domains/{domain}/reports", UserManager, "Reports of abuse", reports);
    registry.add("ban.list", "GET /bans", Viewer, "Banned addresses", bans);
    registry.add(
        "ban.add",
        "POST /bans",
        Operator,
        "Ban address. New connections are refused, and open ones stay.",
        ban,
    );
    registry.add("ban.lift", "DELETE /bans/{network}", Operator, "Lift", lift).effect = Effect::Change;
}

async fn ask(call: &Call, host: &str, request: Element) -> Result<Element> {
    call.check_host(host)?;
    call.ask(
        &service_address(host).ok_or_else(|| invalid("the domain is too long to have invitations"))?,
        true,
        request,
    )
    .await
}

#[derive(Serialize, JsonSchema)]
struct Invitation {
    id: String,
    user_name: String,
    creator: String,
    #[schemars(extend("format" = "date-time"))]
    expires: String,
}

async fn invitations(call: Call, OneDomain { domain }: OneDomain) -> Result<Page<Invitation>> {
    let invitation = |it: &Element| {
        let [id, user_name, creator, expires] =
            ["id", "username", "creator", "expires"].map(|name| attribute(it, name));
        Invitation { id, user_name, creator, expires }
    };
    Ok(ask(&call, domain.as_str(), Element::new(NAMESPACE, "list")).await?.children().map(invitation).collect())
}

#[derive(Deserialize, JsonSchema)]
struct Invited {
    /// The domain, or user@domain to fix the user name.
    invited: Address,
}

#[derive(Serialize, JsonSchema)]
struct Link {
    /// It registers one account.
    #[schemars(extend("format" = "secret"))]
    link: String,
}

async fn invite(call: Call, Invited { invited }: Invited) -> Result<Link> {
    // An invitation must not create an account that the configuration names as an administrator.
    call.check_outranks(&call.caller, &invited.to_bare()).await?;
    let request = Element::new(NAMESPACE, "create").with("account", "true").with_optional("username", invited.local());
    let request = match call.caller.account.as_ref().zip(call.caller.generation) {
        Some((issuer, generation)) => {
            request.with("issuer", issuer.as_str()).with("generation", generation.0.to_string())
        }
        None => request,
    };
    let answer = ask(&call, invited.domain(), request).await?;
    Ok(Link { link: answer.attribute("uri").ok_or_else(|| invalid(answer.text()))?.into() })
}

#[derive(Deserialize, JsonSchema)]
struct OneInvitation {
    /// The domain.
    domain: Domain,
    /// The invitation's id.
    id: String,
}

async fn revoke(call: Call, OneInvitation { domain, id }: OneInvitation) -> Result<Done> {
    ask(&call, domain.as_str(), Element::new(NAMESPACE, "revoke").with("id", id)).await?;
    done("Revoked the invitation.")
}

#[derive(Deserialize, JsonSchema)]
struct Reports {
    /// The domain.
    domain: Domain,
    /// The `next` value of the previous page.
    cursor: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Report {
    #[schemars(extend("format" = "date-time"))]
    time: String,
    reported: String,
    reason: String,
    #[schemars(extend("format" = "account"))]
    by: String,
    text: String,
}

async fn reports(call: Call, Reports { domain, cursor }: Reports) -> Result<Page<Report>> {
    call.check_host(domain.as_str())?;
    let page = call.ask(&domain, false, Element::new(ADMINISTRATION, "list").with_optional("after", cursor)).await?;
    let report = |it: &Element| {
        let [time, reported, reason, by] = ["at", "jid", "reason", "by"].map(|name| attribute(it, name));
        Report { time, reported, reason, by, text: it.text() }
    };
    Ok(Page { items: page.children().map(report).collect(), next: page.attribute("last").map(str::to_owned) })
}

#[derive(Serialize, JsonSchema)]
struct Ban {
    network: String,
    until: Time,
    /// `administrator`, or `automatic` after failed logins.
    source: &'static str,
}

async fn bans(call: Call, paging: Paging) -> Result<Page<Ban>> {
    let reported = call.nodes.reports().into_iter().flat_map(|(_, report)| report.bans);
    let mut bans: BTreeMap<_, _> = reported.map(|(network, until)| (network, (until, "automatic"))).collect();
    for entry in call.entries().await?.into_iter().filter(|entry| entry.key == BAN) {
        let until = entry.value.parse().unwrap_or(0);
        // The reports lag behind a ban that was just lifted.
        if until > now() || entry.changed_at + 10_000 > now() {
            bans.insert(entry.scope, (until, "administrator"));
        }
    }
    let bans = bans.into_iter().filter(|(_, (until, _))| *until > now());
    Ok(paging.select(bans.map(|(network, (until, source))| Ban { network, until: Time(until), source }), |it| {
        it.network.clone()
    }))
}

#[derive(Deserialize, JsonSchema)]
struct Network {
    /// An IPv4 address, or any address of an IPv6 /64 network.
    network: String,
}

impl Network {
    async fn ban_until(&self, call: &Call, until: u64) -> Result<IpAddr> {
        let address: IpAddr =
            self.network.trim().parse().map_err(|_| invalid(format!("{:?} is not an IP address", self.network)))?;
        let network = vesta_common::client_address::network_of(address);
        call.put_entry(&network.to_string(), BAN, Some(&until.to_string())).await?;
        Ok(network)
    }
}

#[derive(Deserialize, JsonSchema)]
struct NewBan {
    #[serde(flatten)]
    network: Network,
    /// How long the ban lasts, such as 12h. Default: one hour.
    duration: Option<Period>,
}

async fn ban(call: Call, NewBan { network, duration }: NewBan) -> Result<Done> {
    let until = now() + duration.map_or(3_600_000, |duration| duration.as_millis() as u64);
    done(format!("Banned {} until {}.", network.ban_until(&call, until).await?, Time(until)))
}

async fn lift(call: Call, network: Network) -> Result<Done> {
    done(format!("{} is not banned.", network.ban_until(&call, now()).await?))
}
