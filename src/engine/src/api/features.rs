//! The features that must wait until a rolling upgrade has reached all routers.

use super::hooks::Context;

/// A feature whose requests or stored data a router of an earlier release would mishandle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterFeature {
    /// Every router is told of changes to groups.
    GroupSignals,
    /// A group is shared with others than its members.
    GroupSharing,
    /// A room gives affiliations to a group.
    GroupAffiliations,
    /// Groups keep their members' full names.
    MemberNames,
    /// Administrators give bookmarks to users.
    SharedBookmarks,
    /// A room service has defaults for new rooms.
    RoomDefaults,
    /// Subscribers get a room's messages as a [feed](crate::feed).
    Feeds,
    /// Services know accounts by their [permanent ids](crate::account_id).
    AccountIds,
    /// A group is renamed, or contains all accounts.
    GroupRenamesAndRules,
    /// Users have privacy lists (XEP-0016).
    PrivacyLists,
    /// A temporary room's archive outlives the room.
    KeptArchives,
    /// A block ends the subscriptions that the blocked user has made.
    ConsentReviews,
    /// A service names the [user behind a stanza](crate::relayed) to the recipient's shard.
    RelayedSenders,
    /// A group of all accounts has no stored members.
    GroupsByRule,
}

impl Context<'_> {
    /// Whether a feature can be used. The features that came with one release are available together.
    pub fn all_routers_support(&self, feature: ClusterFeature) -> bool {
        use ClusterFeature::*;
        match feature {
            GroupSignals | GroupSharing | GroupAffiliations | MemberNames | SharedBookmarks | RoomDefaults => {
                !self.ports.has_routers_before_version_7()
            }
            Feeds => self.ports.supports_feeds(),
            GroupsByRule | RelayedSenders => !self.ports.has_routers_before_version_11(),
            AccountIds | GroupRenamesAndRules | PrivacyLists | KeptArchives | ConsentReviews => {
                self.ports.supports_account_ids()
            }
        }
    }
}
