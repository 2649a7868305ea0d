//! Declares the console's pages, and the commands that each one shows.

use crate::access::Caller;
use crate::registry::command;

/// Whether a page has a domain selector.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DomainScope {
    None,
    OneDomain,
    /// One domain, or all.
    AnyDomain,
}

pub(super) struct Page {
    pub(super) path: &'static str,
    /// The page's title. For a detail page, the name of the parameter that holds the title.
    pub(super) title: &'static str,
    pub(super) section: &'static str,
    /// An SVG path on a 24 × 24 grid.
    pub(super) icon: &'static str,
    /// For a detail page, the path of the list page that it belongs to.
    pub(super) parent: Option<&'static str>,
    pub(super) scope: DomainScope,
    pub(super) actions: &'static [&'static str],
    pub(super) panels: &'static [Panel],
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    /// A table for a list, and otherwise labelled values.
    Plain,
    Tiles,
    /// One chart for each named column, with the first column as the x axis.
    Charts(&'static [&'static str]),
}

/// A part of a page that shows one command's output.
#[derive(Clone, Copy)]
pub(super) struct Panel {
    pub(super) command: &'static str,
    pub(super) view: View,
    pub(super) is_live: bool,
    pub(super) is_half_width: bool,
    /// Whether the panel loads only when the user asks for it.
    pub(super) is_on_demand: bool,
    /// The inputs that the user can set.
    pub(super) filters: &'static [&'static str],
    pub(super) hidden_fields: &'static [&'static str],
    /// The detail page that the first column links to.
    pub(super) link: Option<&'static str>,
    pub(super) actions: &'static [&'static str],
    pub(super) row_actions: &'static [&'static str],
    pub(super) bulk_actions: &'static [&'static str],
}

pub(super) const fn panel(command: &'static str) -> Panel {
    Panel {
        command,
        view: View::Plain,
        is_live: false,
        is_half_width: false,
        is_on_demand: false,
        filters: &[],
        hidden_fields: &[],
        link: None,
        actions: &[],
        row_actions: &[],
        bulk_actions: &[],
    }
}

const fn half_width_panel(command: &'static str) -> Panel {
    Panel { is_half_width: true, ..panel(command) }
}

const fn live_panel(command: &'static str) -> Panel {
    Panel { is_live: true, ..panel(command) }
}

const fn searchable_panel(command: &'static str) -> Panel {
    Panel { filters: &["search"], ..panel(command) }
}

impl Page {
    pub(super) fn permitted_panels<'a>(
        &self,
        caller: &'a Caller,
    ) -> impl Iterator<Item = (usize, &'static Panel)> + use<'a> {
        self.panels
            .iter()
            .enumerate()
            .filter(|(_, panel)| command(panel.command).is_ok_and(|it| it.is_permitted_for(caller)))
    }

    pub(super) fn is_permitted_for(&self, caller: &Caller) -> bool {
        self.permitted_panels(caller).next().is_some()
    }
}

const DEFAULT_PAGE: Page = Page {
    path: "",
    title: "",
    section: "",
    icon: "",
    parent: None,
    scope: DomainScope::None,
    actions: &[],
    panels: &[],
};
const SESSIONS_PANEL: Panel = Panel {
    hidden_fields: &["tls_version", "priority", "shard", "resumable", "ip_address", "presence_since"],
    row_actions: &["session.close"],
    ..live_panel("session.list")
};

#[rustfmt::skip]
pub(super) static PAGES: &[Page] = &[
    Page {
        path: "/", title: "Overview", section: "Monitor", icon: "M3 12h4l3-8 4 16 3-8h4",
        panels: &[
            Panel { view: View::Tiles, ..live_panel("cluster.load") },
            Panel { view: View::Charts(&["sessions", "messages_per_second", "latency_ms", "errors_per_second"]), ..live_panel("cluster.samples") },
            Panel { hidden_fields: &["logins_per_second"], ..live_panel("cluster.managers") },
            Panel { hidden_fields: &["address"], ..live_panel("cluster.routers") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/analytics", title: "Analytics", section: "Monitor", icon: "M5 20v-8M12 20V4M19 20V9", scope: DomainScope::OneDomain,
        actions: &["analytics.refresh"],
        panels: &[
            Panel {
                view: View::Charts(&["daily_active", "monthly_active", "messages", "logins", "new_accounts", "storage"]),
                filters: &["days"], ..panel("analytics.daily")
            },
            half_width_panel("analytics.rooms"),
            half_width_panel("analytics.clients"),
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/warnings", title: "Warnings", section: "Monitor", icon: "M12 4 3 20h18zM12 10v4M12 17v.1",
        panels: &[Panel { is_live: true, ..searchable_panel("cluster.warnings") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/users", title: "Users", section: "People", icon: "M8 8a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21c1-7 15-7 16 0",
        scope: DomainScope::OneDomain, actions: &["user.add", "user.import"],
        panels: &[Panel { filters: &["search", "locked"], bulk_actions: &["user.lock", "user.unlock", "user.remove"], ..panel("user.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/user", title: "account", parent: Some("/users"),
        actions: &["message.send", "user.passwd", "user.rename", "user.set-provider", "user.lock", "user.unlock", "user.export", "user.remove", "user.erase"],
        panels: &[
            Panel { hidden_fields: &["account", "name", "email", "locked"], actions: &["role.grant"], ..half_width_panel("user.show") },
            Panel { actions: &["user.set-profile"], ..half_width_panel("user.profile") },
            SESSIONS_PANEL,
            Panel { actions: &["user.set-contact"], row_actions: &["user.set-contact", "user.remove-contact"], ..searchable_panel("user.roster") },
            Panel { link: Some("/group"), ..half_width_panel("user.groups") },
            half_width_panel("user.devices"),
            Panel { row_actions: &["user.revoke"], ..panel("user.clients") },
            Panel { row_actions: &["user.remove-node"], ..half_width_panel("user.nodes") },
            Panel { actions: &["user.set-properties"], ..half_width_panel("user.properties") },
            Panel { actions: &["stanzas.trace"], ..live_panel("stanzas.list") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/groups", title: "Groups", section: "People", icon: "M6 9a3 3 0 1 0 6 0 3 3 0 1 0-6 0M2 20c1-6 13-6 14 0M16 6c3 1 3 5 0 6M19 16c2 1 3 2 3 4",
        scope: DomainScope::OneDomain, actions: &["group.create"],
        panels: &[Panel { link: Some("/group"), bulk_actions: &["group.delete"], hidden_fields: &["hidden"], ..searchable_panel("group.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/group", title: "name", parent: Some("/groups"), actions: &["group.add", "group.delete"],
        panels: &[
            Panel { actions: &["group.configure"], hidden_fields: &["domain", "name", "hidden"], ..panel("group.get") },
            Panel { bulk_actions: &["group.remove"], ..searchable_panel("group.show") },
            panel("group.rooms"),
            Panel { hidden_fields: &["label", "rss", "everybody", "groups", "accounts"], ..panel("group.bookmarks") },
            Panel { actions: &["group.set-properties"], ..panel("group.properties") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/sessions", title: "Sessions", section: "People", icon: "M3 5h18v11H3zM8 20h8M12 16v4", scope: DomainScope::AnyDomain,
        actions: &["message.broadcast", "message.send", "message.motd", "message.welcome"],
        panels: &[Panel { filters: &["search"], bulk_actions: &["session.close"], ..SESSIONS_PANEL }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/session", title: "session", parent: Some("/sessions"), actions: &["message.send", "session.close"],
        panels: &[live_panel("session.show")],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/invitations", title: "Invitations", section: "People", icon: "M3 6h18v12H3zM3 7l9 6 9-6", scope: DomainScope::OneDomain,
        actions: &["invite.create"],
        panels: &[Panel { bulk_actions: &["invite.revoke"], ..panel("invite.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/rooms", title: "Rooms", section: "Content", icon: "M4 5h16v11H9l-5 4z", scope: DomainScope::OneDomain,
        actions: &["room.create"],
        panels: &[Panel { bulk_actions: &["room.close"], ..searchable_panel("room.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/room", title: "room", parent: Some("/rooms"), actions: &["room.invite", "room.close"],
        panels: &[
            Panel { actions: &["room.set-subject"], ..panel("room.subject") },
            Panel { is_live: true, row_actions: &["room.kick"], ..panel("room.occupants") },
            Panel { actions: &["room.affiliation"], row_actions: &["room.affiliation"], ..panel("room.affiliations") },
            Panel { actions: &["room.group-affiliation"], row_actions: &["room.group-affiliation"], ..panel("room.groups") },
            Panel { is_on_demand: true, hidden_fields: &["to", "archive"], ..panel("room.history") },
            Panel { actions: &["room.configure"], row_actions: &["room.set"], hidden_fields: &["values"], ..panel("room.show") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/bookmarks", title: "Bookmarks", section: "Content", icon: "M6 3h12v18l-6-5-6 5z", scope: DomainScope::OneDomain,
        actions: &["bookmark.create"],
        panels: &[Panel {
            link: Some("/bookmark"), hidden_fields: &["label", "nickname", "rss", "accounts"], bulk_actions: &["bookmark.delete"],
            ..searchable_panel("bookmark.list")
        }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/bookmark", title: "name", parent: Some("/bookmarks"), actions: &["bookmark.delete"],
        panels: &[Panel { actions: &["bookmark.set"], hidden_fields: &["domain", "name"], ..panel("bookmark.get") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/nodes", title: "Pubsub nodes", section: "Content", icon: "M5 11a8 8 0 0 1 8 8M5 5a14 14 0 0 1 14 14M5 18v.1",
        scope: DomainScope::OneDomain, actions: &["pubsub.create"],
        panels: &[Panel { link: Some("/node"), bulk_actions: &["pubsub.purge", "pubsub.delete"], ..searchable_panel("pubsub.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/node", title: "node", parent: Some("/nodes"), actions: &["pubsub.purge", "pubsub.delete"],
        panels: &[
            Panel { actions: &["pubsub.affiliation"], row_actions: &["pubsub.affiliation"], ..half_width_panel("pubsub.affiliations") },
            half_width_panel("pubsub.subscriptions"),
            Panel { is_on_demand: true, ..panel("pubsub.items") },
            Panel { actions: &["pubsub.configure"], row_actions: &["pubsub.set"], hidden_fields: &["values"], ..panel("pubsub.show") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/archive", title: "Archive", section: "Content", icon: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5",
        scope: DomainScope::OneDomain, actions: &["archive.reindex"],
        panels: &[Panel { is_on_demand: true, filters: &["text", "account", "with", "room", "start", "end", "reason"], ..panel("archive.search") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/abuse", title: "Abuse", section: "Content", icon: "M5 21V4h13l-3 4 3 4H5", scope: DomainScope::OneDomain,
        panels: &[Panel { hidden_fields: &["messages"], ..panel("report.list") }, Panel { actions: &["ban.add"], bulk_actions: &["ban.lift"], ..panel("ban.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/rules", title: "Rules", section: "Extend", icon: "M3 5h18l-7 8v6l-4 2v-8z", actions: &["rule.add"],
        panels: &[Panel { row_actions: &["rule.set"], bulk_actions: &["rule.enable", "rule.disable", "rule.remove"], ..panel("rule.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/plugins", title: "Plug-ins", section: "Extend", icon: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3", actions: &["plugin.add"],
        panels: &[Panel {
            hidden_fields: &["senders", "recipients", "namespaces", "events", "authenticates"], row_actions: &["plugin.set"],
            bulk_actions: &["plugin.enable", "plugin.disable", "plugin.remove"], ..panel("plugin.list")
        }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/webhooks", title: "Webhooks", section: "Extend", icon: "M3 11 21 3l-8 18-2-8z", actions: &["webhook.add"],
        panels: &[Panel {
            link: Some("/webhook"), row_actions: &["webhook.set"],
            bulk_actions: &["webhook.enable", "webhook.disable", "webhook.remove"], ..panel("webhook.list")
        }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/webhook", title: "name", parent: Some("/webhooks"), actions: &["webhook.test", "webhook.retry"],
        panels: &[live_panel("webhook.deliveries")],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/bridges", title: "Bridges", section: "Extend", icon: "M2 17h20M5 17V7M19 17V7M5 7c3 8 11 8 14 0",
        panels: &[live_panel("bridge.list")],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/cluster", title: "Cluster", section: "Server", icon: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.1M8 17h.1",
        actions: &["cluster.size", "cluster.clear-cache", "cluster.restart", "cluster.shutdown"],
        panels: &[
            live_panel("cluster.health"),
            Panel { row_actions: &["cluster.drain"], ..live_panel("cluster.managers") },
            Panel { row_actions: &["cluster.decommission"], ..live_panel("cluster.routers") },
            live_panel("cluster.shards"),
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/federation", title: "Federation", section: "Server", icon: "M4 8h15l-4-4M20 16H5l4 4",
        actions: &["federation.test"],
        panels: &[Panel { is_live: true, hidden_fields: &["managers", "description"], row_actions: &["federation.test"], ..searchable_panel("federation.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/domains", title: "Domains", section: "Server", icon: "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18",
        actions: &["domain.add"],
        panels: &[Panel { row_actions: &["domain.remove"], ..panel("domain.list") }, live_panel("cluster.certificates")],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/ldap", title: "LDAP", section: "Server", icon: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4", scope: DomainScope::OneDomain,
        panels: &[
            Panel { actions: &["ldap.configure", "ldap.test"], ..panel("ldap.show") },
            Panel { actions: &["ldap.sync"], ..panel("ldap.status") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/oidc", title: "Single sign-on", section: "Server", icon: "M14 4h6v16h-6M3 12h12l-4-4M15 12l-4 4", scope: DomainScope::OneDomain,
        panels: &[Panel { actions: &["oidc.configure", "oidc.test"], ..panel("oidc.show") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/settings", title: "Settings", section: "Server", icon: "M4 7h16M4 17h16M9 4v6M15 14v6", scope: DomainScope::AnyDomain,
        panels: &[Panel { row_actions: &["setting.set", "setting.reset"], ..searchable_panel("setting.list") }],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/access", title: "Access", section: "Server", icon: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4", scope: DomainScope::AnyDomain,
        panels: &[
            Panel { actions: &["role.grant"], row_actions: &["role.revoke"], ..panel("role.list") },
            Panel { actions: &["token.create"], row_actions: &["token.revoke"], ..panel("token.list") },
        ],
        ..DEFAULT_PAGE
    },
    Page {
        path: "/audit", title: "Audit log", section: "Server", icon: "M6 3h12v18H6zM9 8h6M9 12h6M9 16h3", scope: DomainScope::AnyDomain,
        panels: &[Panel { hidden_fields: &["id"], ..searchable_panel("audit.list") }],
        ..DEFAULT_PAGE
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_name_only_existing_commands_and_fields() {
        for page in PAGES {
            for panel in page.panels {
                let panel_command = command(panel.command).unwrap();
                assert!(
                    panel_command.is_read() && panel.filters.iter().all(|name| panel_command.input(name).is_some()),
                    "{}",
                    panel_command.name
                );
                for action in [page.actions, panel.actions, panel.row_actions, panel.bulk_actions].concat() {
                    let action = command(action).unwrap();
                    assert!(!action.is_read() || action.download.is_some(), "{}", action.name);
                }
            }
        }
    }
}
