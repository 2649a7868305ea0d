//! Tests what an operator does with a whole domain: isolating, suspending and deleting it.

pub mod console;
mod database;
pub mod deletion;
mod isolation;
mod site;
mod suspension;
