//! Named constants for the status codes of XEP-0045 §16.6. Codes 102 and 103, which say whether a room shows
//! unavailable members, are omitted.

/// Defines the enum `Status` and the list `Status::ALL` from one table, so that the list cannot miss a variant.
macro_rules! statuses {
    ($($(#[$doc:meta])* $variant:ident = $code:literal,)*) => {
        /// A status code that a room attaches to a presence or a message.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Status { $($(#[$doc])* $variant = $code,)* }

        impl Status {
            /// All status codes.
            pub const ALL: &[Status] = &[$(Status::$variant,)*];
        }
    };
}

statuses! {
    /// Every occupant can see the joining user's real JID (§7.2.3).
    RealAddressesSeen = 100,
    /// The affiliation of a user who is not in the room has changed (§9.3).
    AffiliationChanged = 101,
    /// The configuration has changed in a way that does not affect privacy (§10.2.1).
    ConfigurationChanged = 104,
    /// The presence is the recipient's own (§7.1).
    OwnPresence = 110,
    /// Room logging is enabled, or has just been enabled (§7.2.12, §10.2.1).
    LoggingOn = 170,
    /// Room logging has been disabled (§10.2.1).
    LoggingOff = 171,
    /// The room is now non-anonymous: every occupant sees real JIDs (§10.2.1).
    NonAnonymous = 172,
    /// The room is now semi-anonymous: only moderators see real JIDs (§10.2.1).
    SemiAnonymous = 173,
    /// The room has just been created (§10.1).
    Created = 201,
    /// The room has assigned or modified the nickname (§7.2.2).
    NickAssigned = 210,
    /// The user has been banned (§9.1).
    Banned = 301,
    /// The occupant has changed nickname (§7.6).
    NickChanged = 303,
    /// A moderator has kicked the occupant (§8.2).
    Kicked = 307,
    /// The occupant was removed because of an affiliation change (§9.4).
    AffiliationLost = 321,
    /// The occupant was removed because the room became members-only (§10.2.1).
    MembersOnly = 322,
    /// The occupant was removed because the service is shutting down (§11.2).
    ServiceEnds = 332,
    /// The occupant was removed because of a delivery error (§11.1).
    Unreachable = 333,
}

impl Status {
    /// The number on the wire.
    pub fn code(self) -> u16 {
        self as u16
    }

    /// Reads a status code. Returns `None` for an unknown code, which a recipient may ignore.
    pub fn from_code(code: &str) -> Option<Self> {
        let code = code.parse().ok()?;
        Self::ALL.iter().copied().find(|status| status.code() == code)
    }
}
