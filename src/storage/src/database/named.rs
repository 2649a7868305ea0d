//! Named parameters, such as `$account`, for statements with more than four. Both databases get numbered ones.

use std::collections::HashMap;
use std::sync::LazyLock;

use parking_lot::Mutex;

use super::Value;
use crate::fault::DatabaseFault;

/// A statement's text, and the names of its values in their order.
type Signature = (&'static str, Vec<&'static str>);

/// The numbered text of each statement that has run. All signatures come from the source, so there are few.
static NUMBERED_TEXTS: LazyLock<Mutex<HashMap<Signature, &'static str>>> = LazyLock::new(Mutex::default);

/// A statement with numbered parameters, and their values.
pub(crate) struct BoundStatement<'a> {
    pub(crate) sql: &'static str,
    pub(crate) values: Vec<Value<'a>>,
}

/// Gives each `$name` in `sql` the value of that name. The statement need not use all values.
///
/// # Errors
/// A parameter has no value.
pub(crate) fn bind_by_name<'a>(
    sql: &'static str,
    named_values: &[(&'static str, Value<'a>)],
) -> Result<BoundStatement<'a>, DatabaseFault> {
    let (names, values): (Vec<_>, Vec<_>) = named_values.iter().copied().unzip();
    let signature = (sql, names);
    let mut texts = NUMBERED_TEXTS.lock();
    if let Some(sql) = texts.get(&signature) {
        return Ok(BoundStatement { sql, values });
    }
    let (_, names) = &signature;
    let sql = number_parameters(sql, names)?.leak();
    texts.insert(signature, sql);
    Ok(BoundStatement { sql, values })
}

/// Replaces each `$name` with `$n`, where `n` is the position of the name in `names`, counted from 1.
fn number_parameters(sql: &str, names: &[&str]) -> Result<String, DatabaseFault> {
    let mut numbered = String::new();
    let mut rest = sql;
    while let Some((before, after)) = rest.split_once('$') {
        let length = after.find(|it: char| !it.is_ascii_alphanumeric() && it != '_').unwrap_or(after.len());
        let name = &after[..length];
        let Some(index) = names.iter().position(|known| *known == name) else {
            return Err(DatabaseFault::Broken(format!("the parameter ${name} has no value in: {sql}")));
        };
        numbered += &format!("{before}${}", index + 1);
        rest = &after[length..];
    }
    Ok(numbered + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SQL: &str = "SELECT $id_max, $id::text WHERE $id > 0";

    #[test]
    fn parameters_are_numbered_by_the_order_of_the_values() {
        let values = [("unused", Value::Integer(1)), ("id", Value::Integer(2)), ("id_max", Value::Integer(3))];
        assert_eq!(bind_by_name(SQL, &values).unwrap().sql, "SELECT $3, $2::text WHERE $2 > 0");
        assert_eq!(bind_by_name(SQL, &values[1..]).unwrap().sql, "SELECT $2, $1::text WHERE $1 > 0");
    }

    #[test]
    fn a_parameter_without_a_value_is_an_error() {
        let outcome = bind_by_name(SQL, &[("id", Value::Integer(2))]);
        assert!(matches!(outcome, Err(DatabaseFault::Broken(text)) if text.contains("$id_max has no value")));
    }
}
