//! Tests what an operator does with a whole domain: isolating, suspending and deleting it.

pub mod changes;
pub mod console;
mod database;
pub mod deletion;
mod idle;
mod isolation;
mod site;
mod suspension;
