//! The console's menu. The sidebar lists the sections, and a section's pages are tabs.

use serde::Serialize;

use self::DomainScope::{AnyDomain, NoDomain, OneDomain};
use super::request::ConsoleRequest;
use crate::support::pages::url;

/// The choices of a page's domain selector.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::enum_variant_names, reason = "the variants are used without the type's name")]
enum DomainScope {
    NoDomain,
    OneDomain,
    /// One domain, or all.
    AnyDomain,
}

struct Section {
    name: &'static str,
    /// An SVG path on a 24 × 24 grid.
    icon: &'static str,
    /// Each page's name, the command that the user must be allowed to run, and its domain selector.
    pages: &'static [(&'static str, &'static str, DomainScope)],
    /// The pages that show one object of the section.
    detail_pages: &'static [&'static str],
}

static SECTIONS: &[Section] = &[
    Section {
        name: "overview",
        icon: "M3 12h4l3-8 4 16 3-8h4",
        pages: &[
            ("overview", "cluster.load", NoDomain),
            ("analytics", "analytics.daily", OneDomain),
            ("warnings", "cluster.warnings", NoDomain),
        ],
        detail_pages: &[],
    },
    Section {
        name: "users",
        icon: "M8 8a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21c1-7 15-7 16 0",
        pages: &[
            ("users", "user.list", OneDomain),
            ("invitations", "invite.list", OneDomain),
            ("registrations", "registration.list", OneDomain),
        ],
        detail_pages: &["user"],
    },
    Section {
        name: "groups",
        icon: "M6 9a3 3 0 1 0 6 0 3 3 0 1 0-6 0M2 20c1-6 13-6 14 0M16 6c3 1 3 5 0 6M19 16c2 1 3 2 3 4",
        pages: &[("groups", "group.list", OneDomain), ("bookmarks", "bookmark.list", OneDomain)],
        detail_pages: &["group", "bookmark"],
    },
    Section {
        name: "sessions",
        icon: "M3 5h18v11H3zM8 20h8M12 16v4",
        pages: &[("sessions", "session.list", AnyDomain)],
        detail_pages: &["session"],
    },
    Section {
        name: "rooms",
        icon: "M4 5h16v11H9l-5 4z",
        pages: &[
            ("rooms", "room.list", OneDomain),
            ("room-services", "room.list", OneDomain),
            ("nodes", "pubsub.list", OneDomain),
        ],
        detail_pages: &["room", "room-service", "node"],
    },
    Section {
        name: "archive",
        icon: "M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5",
        pages: &[("archive", "archive.search", OneDomain)],
        detail_pages: &["conversation"],
    },
    Section {
        name: "moderation",
        icon: "M5 21V4h13l-3 4 3 4H5",
        pages: &[
            ("abuse", "report.list", OneDomain),
            ("bans", "ban.list", NoDomain),
            ("block-lists", "blocklist.list", OneDomain),
            ("rules", "rule.list", NoDomain),
        ],
        detail_pages: &[],
    },
    Section {
        name: "domains",
        icon: "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18",
        pages: &[("domains", "domain.status", NoDomain), ("federation", "federation.list", NoDomain)],
        detail_pages: &["domain"],
    },
    Section {
        name: "access",
        icon: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4",
        pages: &[
            ("access", "role.list", AnyDomain),
            ("tokens", "token.list", AnyDomain),
            ("ldap", "ldap.show", OneDomain),
            ("oidc", "oidc.show", OneDomain),
            ("jwt", "jwt.show", OneDomain),
        ],
        detail_pages: &[],
    },
    Section {
        name: "integrations",
        icon: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3",
        pages: &[
            ("plugins", "plugin.list", NoDomain),
            ("webhooks", "webhook.list", NoDomain),
            ("bridges", "bridge.list", NoDomain),
            ("apps", "push.apps", OneDomain),
        ],
        detail_pages: &["webhook"],
    },
    Section {
        name: "settings",
        icon: "M4 7h16M4 17h16M9 4v6M15 14v6",
        pages: &[("settings", "setting.list", AnyDomain)],
        detail_pages: &[],
    },
    Section {
        name: "cluster",
        icon: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.1M8 17h.1",
        pages: &[("cluster", "cluster.health", NoDomain)],
        detail_pages: &["cluster-node"],
    },
    Section {
        name: "audit",
        icon: "M6 3h12v18H6zM9 8h6M9 12h6M9 16h3",
        pages: &[("audit", "audit.list", AnyDomain)],
        detail_pages: &[],
    },
];

#[derive(Serialize)]
pub(super) struct MenuSection {
    name: &'static str,
    icon: &'static str,
    is_current: bool,
    pub(super) pages: Vec<MenuPage>,
}

#[derive(Serialize)]
pub(super) struct MenuPage {
    name: &'static str,
    pub(super) href: String,
    scope: DomainScope,
    pub(super) is_current: bool,
}

pub(super) fn path_of(page: &str) -> String {
    if page == "overview" { "/".into() } else { format!("/{page}") }
}

pub(super) fn is_permitted(request: &ConsoleRequest, page: &str) -> bool {
    SECTIONS.iter().flat_map(|it| it.pages).all(|(name, command, _)| *name != page || request.may_run(command))
}

/// The sections and pages that the caller's role allows.
pub(super) fn menu(request: &ConsoleRequest) -> Vec<MenuSection> {
    let host = request.named_host();
    let page = |&(name, command, scope): &(&'static str, &str, DomainScope)| {
        let domain = if scope == OneDomain { host.as_ref() } else { None };
        let href = url(&path_of(name), domain.map(|host| ("domain", host)));
        request.may_run(command).then(|| MenuPage { name, href, scope, is_current: path_of(name) == request.path })
    };
    let section = |it: &Section| {
        let pages = Vec::from_iter(it.pages.iter().filter_map(page));
        let is_current =
            pages.iter().any(|it| it.is_current) || it.detail_pages.iter().any(|it| path_of(it) == request.path);
        MenuSection { name: it.name, icon: it.icon, is_current, pages }
    };
    SECTIONS.iter().map(section).filter(|it| !it.pages.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_menu_names_existing_pages_and_commands() {
        for (page, command, _) in super::SECTIONS.iter().flat_map(|it| it.pages) {
            assert!(crate::support::pages::template_exists(&format!("pages/{page}.html")), "{page}");
            assert!(crate::commands::all::command(command).unwrap().is_read());
        }
    }
}
