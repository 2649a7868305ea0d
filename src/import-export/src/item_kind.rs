//! The kinds of item that an import's report counts.

/// A kind of item. Only those that the report treats specially have a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemKind {
    /// Users' accounts, which decide whether an import has done anything.
    Accounts,
    /// The source's rules about who may connect or log in.
    AccessRestrictions,
    /// Vesta's settings that the import changes.
    RuntimeSettings,
    /// Openfire's system properties.
    Properties,
    /// The properties of Openfire's room services.
    RoomServiceProperties,
    /// The source database's tables.
    Tables,
    /// The columns of a list of users.
    Columns,
    /// The entries of a rename map.
    Renames,
    /// Any other kind, with its label.
    Other(&'static str),
}

impl ItemKind {
    /// The plural noun that the report shows.
    pub fn label(self) -> &'static str {
        match self {
            Self::Accounts => "accounts",
            Self::AccessRestrictions => "access restrictions",
            Self::RuntimeSettings => "run-time settings",
            Self::Properties => "properties",
            Self::RoomServiceProperties => "room service properties",
            Self::Tables => "tables",
            Self::Columns => "columns",
            Self::Renames => "renames",
            Self::Other(label) => label,
        }
    }

    /// Whether each item needs the operator's decision, so that the report names them all.
    pub(crate) fn is_fully_listed(self) -> bool {
        !matches!(self, Self::Accounts | Self::Other(_))
    }
}

impl From<&'static str> for ItemKind {
    fn from(label: &'static str) -> Self {
        Self::Other(label)
    }
}

/// The report lists the kinds in the order of their labels.
impl Ord for ItemKind {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.label().cmp(other.label())
    }
}

impl PartialOrd for ItemKind {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
