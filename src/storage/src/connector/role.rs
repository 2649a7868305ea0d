//! The values of `target_session_attrs`, and the check whether a server matches one.

use sqlx::Row;
use sqlx::postgres::PgRow;

/// The kind of server that a connection must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Any,
    ReadWrite,
    ReadOnly,
    Primary,
    Standby,
    PreferStandby,
    /// libpq lacks this value, and JDBC calls it `preferPrimary`.
    PreferPrimary,
}

impl Role {
    /// Asks a server whether it is a standby, and whether it is read-only.
    pub(crate) const SELECT_STATE: &str = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only') = 'on'";

    /// Parses a value of libpq's `target_session_attrs` or of JDBC's `targetServerType`.
    pub(super) fn parse(name: &str) -> Result<Self, &'static str> {
        Ok(match name {
            "any" => Self::Any,
            "read-write" => Self::ReadWrite,
            "read-only" => Self::ReadOnly,
            "primary" | "master" => Self::Primary,
            "standby" | "secondary" | "slave" => Self::Standby,
            "prefer-standby" | "preferSecondary" | "preferSlave" => Self::PreferStandby,
            "preferPrimary" => Self::PreferPrimary,
            _ => {
                return Err(
                    "target_session_attrs must be any, read-write, read-only, primary, standby or prefer-standby",
                );
            }
        })
    }

    /// Whether any server will do if none has this role.
    pub(super) fn is_preference(self) -> bool {
        matches!(self, Self::PreferStandby | Self::PreferPrimary)
    }

    /// Why the server that has answered [`Self::SELECT_STATE`] with `state` lacks this role, or `None` if it has it.
    pub(crate) fn mismatch(self, state: &PgRow) -> sqlx::Result<Option<&'static str>> {
        let is_standby: bool = state.try_get(0)?;
        let is_read_only: bool = state.try_get(1)?;
        Ok(Some(match self {
            Self::ReadWrite | Self::Primary | Self::PreferPrimary if is_standby => "the server is a read-only standby",
            Self::ReadWrite if is_read_only => "the server is read-only (default_transaction_read_only)",
            Self::ReadOnly if !is_read_only => "the server is not read-only",
            Self::Standby | Self::PreferStandby if !is_standby => "the server is not a standby",
            _ => return Ok(None),
        }))
    }
}
