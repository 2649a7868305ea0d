//! The configuration file that an import prints or writes.

use toml::{Table, Value};

/// A configuration file.
#[derive(Debug, Default)]
pub struct Configuration {
    table: Table,
    /// Manual steps and checks for the operator, written as comments at the top of the file.
    pub(super) notes: Vec<String>,
}

impl Configuration {
    /// Sets a dotted key, such as `modules.pep.enabled`, and creates the tables on its path.
    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        let (path, name) = key.rsplit_once('.').unwrap_or(("", key));
        let mut table = &mut self.table;
        for section in path.split_terminator('.') {
            let value = table.entry(section).or_insert(Table::new().into());
            table = value.as_table_mut().expect("no key is both a value and a table");
        }
        table.insert(name.into(), value.into());
    }

    /// Formats the configuration as TOML. Passwords are hidden unless `include_secrets` is set.
    pub fn to_text(&self, include_secrets: bool) -> String {
        let mut table = self.table.clone();
        if !include_secrets {
            hide_secrets(&mut table);
        }
        let notes = self.notes.iter().map(|note| format!("# {}\n", note.replace(char::is_control, " ")));
        format!("{}\n{table}", String::from_iter(notes))
    }
}

fn hide_secrets(table: &mut Table) {
    for (key, value) in table.iter_mut() {
        match value {
            Value::Table(table) => hide_secrets(table),
            Value::Array(list) => list.iter_mut().filter_map(Value::as_table_mut).for_each(hide_secrets),
            _ if key == "secret" || key == "bind_password" => *value = "(hidden: --write-config saves it)".into(),
            _ => {}
        }
    }
}
