//! Random increments for counters that clients see. A counter that rose by one would repeat its values after a restore
//! from a backup.

use crate::database::Value;
use crate::fault::DatabaseFault;

/// The largest step of a version or a credential generation.
pub(crate) const VERSION_STEP_MAX: u32 = 1 << 30;

/// A statement's parameter between 1 and `max`.
pub(crate) fn random_step<'a>(max: u32) -> Result<Value<'a>, DatabaseFault> {
    let mut bytes = [0; 4];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| DatabaseFault::Broken("the random source has failed".into()))?;
    Ok(Value::Integer(i64::from(1 + u32::from_be_bytes(bytes) % max)))
}
