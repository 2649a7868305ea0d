//! Encrypts the stored values that would give credentials to the reader of a dump.
//!
//! A random data key encrypts the values. One row holds the data key, itself encrypted with the key file, which is not
//! in the database. That row turns encryption on and reveals a wrong key file, so routers never write with different
//! keys. A copy of the database moves to another key file by changing only that row.
//!
//! | module | subject |
//! |---|---|
//! | `cipher` | the format of an encrypted value |
//! | `key_file` | creates and reads the key file |
//! | `data_key` | loads the data key |
//! | `values` | which values are secrets, and what replaces a lost one |
//! | `lifecycle` | turns encryption on; reports and repairs a lost key |

mod cipher;
mod data_key;
mod key_file;
mod lifecycle;
mod values;

pub(crate) use data_key::{DATA_KEY_ROW, decrypt_data_key};
pub use key_file::{KEY_FILE_NAME, create_key_file};
pub use lifecycle::SecretsError;
pub use values::{SECRET_SETTINGS, is_secret_setting};
