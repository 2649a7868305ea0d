//! Keeps new requests to shards from being written in XML.

use std::path::Path;

use super::tracked_files;

/// The requests that released routers and connection managers exchange in XML, and `shard_requests!` declares.
const RELEASED_XML_REQUESTS: usize = 68;

fn declares_xml_request(line: &str) -> bool {
    let declaration = line.trim_start().strip_prefix("get ").or(line.trim_start().strip_prefix("set "));
    declaration.is_some_and(|rest| rest.starts_with(char::is_uppercase) && rest.contains(" = \""))
}

#[test]
fn new_requests_to_shards_are_serde_types() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut count = 0;
    for file in tracked_files(&root).iter().filter(|file| file.ends_with(".rs")) {
        // Git lists a deleted file until the deletion is staged.
        let Ok(text) = std::fs::read_to_string(root.join(file)) else { continue };
        count += text.lines().filter(|line| declares_xml_request(line)).count();
    }
    assert_eq!(count, RELEASED_XML_REQUESTS, "implement `vesta_management::request::Request` for a new request");
}
