//! Finds out which of Openfire's tables were in use. A provider class can replace each of them, and the table then
//! keeps its stale rows.

use std::collections::BTreeSet;

use super::Context;

/// The source of one kind of data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Provider {
    /// Openfire's own tables.
    Database,
    Ldap,
    /// JDBC, Crowd, POP3, the operating system, or a class that the import does not know.
    Other,
}

/// A kind of data that has a provider.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    Auth,
    User,
    UserProperty,
    Group,
    Lockout,
    Roster,
    VCard,
}

impl Subject {
    /// The spelling in the names of Openfire's classes and properties.
    fn name(self) -> &'static str {
        match self {
            Self::Auth => "Auth",
            Self::User => "User",
            Self::UserProperty => "UserProperty",
            Self::Group => "Group",
            Self::Lockout => "LockOut",
            Self::Roster => "Roster",
            Self::VCard => "VCard",
        }
    }

    fn property(self) -> String {
        format!("provider.{}.className", self.name().to_lowercase())
    }

    /// The report's reason for skipping a stale row.
    pub(super) fn unused_reason(self) -> String {
        format!("Openfire did not use this row, because {} names another provider", self.property())
    }
}

/// The classes that extend a default provider, and so use its table.
const DATABASE_SUBCLASSES: [&str; 3] = ["NativeUserProvider", "POP3UserProvider", "CrowdVCardProvider"];

/// The name of one of Openfire's own classes without its package. Empty for any other class.
pub(super) fn built_in_class(class: &str) -> &str {
    class.strip_prefix("org.jivesoftware.").and_then(|rest| rest.rsplit('.').next()).unwrap_or_default()
}

impl Provider {
    fn from_class(class: &str) -> Self {
        match built_in_class(class) {
            name if name.starts_with("Default") || DATABASE_SUBCLASSES.contains(&name) => Self::Database,
            name if name.starts_with("Ldap") => Self::Ldap,
            _ => Self::Other,
        }
    }
}

/// The providers of one [`Subject`].
#[derive(Default)]
pub(super) struct Providers {
    /// The users who have only one provider. The first match decides.
    overrides: Vec<(BTreeSet<String>, Provider)>,
    /// The only provider of administrators.
    for_administrators: Option<Provider>,
    /// The providers that Openfire tries for all other users.
    general: Vec<Provider>,
}

impl Providers {
    /// Reads the providers from Openfire's properties. Without a class name, Openfire uses its database.
    pub(super) fn of(context: &Context<'_>, subject: Subject) -> Self {
        match context.property(&subject.property()) {
            None => Self::only(Provider::Database),
            Some(class) if built_in_class(class).starts_with("Hybrid") => Self::hybrid(context, subject),
            Some(class) if built_in_class(class).starts_with("Mapped") => Self::mapped(context, subject.name()),
            Some(class) => Self::only(Provider::from_class(class)),
        }
    }

    fn only(provider: Provider) -> Self {
        Self { general: vec![provider], ..Self::default() }
    }

    /// Reads a hybrid provider, which tries up to three providers in turn.
    fn hybrid(context: &Context<'_>, subject: Subject) -> Self {
        let mut providers = Self::default();
        for rank in ["primary", "secondary", "tertiary"] {
            let property = |key| context.property(&format!("hybrid{}Provider.{rank}Provider.{key}", subject.name()));
            // Only the primary provider of logins has a default.
            let has_default = matches!((subject, rank), (Subject::Auth, "primary"));
            let default = has_default.then_some(Provider::Database);
            let Some(provider) = property("className").map(Provider::from_class).or(default) else { continue };
            providers.general.push(provider);
            if let (Subject::Auth, Some(list)) = (subject, property("overrideList")) {
                providers.overrides.push((split_list(&list.to_lowercase()), provider));
            }
        }
        providers
    }

    /// Reads a mapped provider, which assigns each user to one provider: by administrator's rights, or by lists of
    /// names.
    fn mapped(context: &Context<'_>, subject: &str) -> Self {
        let provider = |prefix: String| {
            context.property(&format!("{prefix}.className")).map_or(Provider::Other, Provider::from_class)
        };
        let mapper = context.property(&format!("mapped{subject}Provider.mapper.className")).map_or("", built_in_class);
        if mapper.starts_with("AuthorizationBased") {
            return Self {
                for_administrators: Some(provider(format!("authorizationBased{subject}Mapper.adminProvider"))),
                ..Self::only(provider(format!("authorizationBased{subject}Mapper.userProvider")))
            };
        }
        if !mapper.starts_with("PropertyBased") {
            return Self::only(Provider::Other);
        }
        let mut providers = Self::only(provider(format!("propertyBased{subject}Mapper.fallbackProvider")));
        for set in child_properties(context, &format!("propertyBased{subject}Mapper.set")) {
            if let Some(list) = context.property(&format!("{set}.members.propertyName")) {
                providers.overrides.push((list_property(context, list), provider(format!("{set}.provider"))));
            }
        }
        // Openfire's choice for a user in two sets is undefined. The first match decides here, and the database comes
        // last, so that possibly stale rows are not used.
        providers.overrides.sort_by_key(|(_, provider)| *provider == Provider::Database);
        providers
    }

    fn all(&self) -> impl Iterator<Item = Provider> {
        let overrides = self.overrides.iter().map(|(_, provider)| provider);
        overrides.chain(&self.for_administrators).chain(&self.general).copied()
    }

    /// Whether `provider` serves any user.
    pub(super) fn includes(&self, provider: Provider) -> bool {
        self.all().any(|it| it == provider)
    }

    /// Whether Openfire asks `provider` about this user. `is_administrator` is `None` if the administrators are
    /// unknown. The answer is then true only if it holds either way.
    pub(super) fn uses_for(&self, provider: Provider, username: &str, is_administrator: Option<bool>) -> bool {
        if let Some((_, only)) = self.overrides.iter().find(|(users, _)| users.contains(username)) {
            return *only == provider;
        }
        let as_user = self.general.contains(&provider);
        let as_administrator = self.for_administrators.map_or(as_user, |it| it == provider);
        match is_administrator {
            Some(true) => as_administrator,
            Some(false) => as_user,
            None => as_administrator && as_user,
        }
    }
}

pub(super) fn split_list(list: &str) -> BTreeSet<String> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(Into::into).collect()
}

/// The names that are one level below `parent`.
fn child_properties(context: &Context<'_>, parent: &str) -> BTreeSet<String> {
    let prefix = format!("{parent}.");
    let children = context.properties.names().filter_map(|name| name.strip_prefix(&prefix)?.split('.').next());
    children.map(|child| format!("{prefix}{child}")).collect()
}

/// The entries of a list. Openfire stores it as one child property per entry, or else as one value with commas.
fn list_property(context: &Context<'_>, name: &str) -> BTreeSet<String> {
    let children = child_properties(context, name);
    if children.is_empty() {
        return split_list(context.property(name).unwrap_or_default());
    }
    children.iter().filter_map(|child| context.property(child)).map(Into::into).collect()
}
