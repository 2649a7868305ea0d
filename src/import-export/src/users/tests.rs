//! Tests of the import of user lists.

use super::*;

fn parse(bytes: &[u8]) -> Result<(Vec<String>, String)> {
    let mut report = Report::default();
    let rules = |domain: &str| (domain == "example.com").then(PasswordRules::default);
    let users =
        read(bytes, &Target { domain: "example.com", rules: &rules, now: vesta_engine::Timestamp(0) }, &mut report)?;
    let describe = |user: &User| {
        let password = user.password.as_deref().unwrap();
        let name = user.name.as_deref().unwrap_or_default();
        format!("{} {password:?} {name:?}", user.account)
    };
    Ok((users.iter().map(describe).collect(), report.to_string()))
}

fn parse_error(bytes: &[u8]) -> String {
    parse(bytes).unwrap_err().to_string()
}

#[test]
fn reads_common_spreadsheet_export_formats() {
    let plain = "username,password,name\nann,pw 1,Ann Lee\nzoë,pä,Zoë\n";
    let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(unit));
    let files: [Vec<u8>; 12] = [
        plain.into(),
        plain.trim_end().into(),
        format!("\u{feff}{}", plain.replace(',', ";").replace('\n', "\r\n")).into(),
        plain.replace('\n', "\r").into(),
        plain.replace(',', ", ").into(),
        utf16(&format!("\u{feff}{}", plain.replace(',', "\t")), u16::to_le_bytes),
        utf16(&format!("\u{feff}{plain}"), u16::to_be_bytes),
        utf16(plain, u16::to_le_bytes),
        encoding_rs::WINDOWS_1252.encode(plain).0.into(),
        format!("sep=,\nNew users, \"March\n,,\n\n{}", plain.replace('\n', ",\n,,\n\n")).into(),
        "Last Name;PASSWORD;Notes;User name;First name\nLee;pw 1;\"two\nlines\";Ann;Ann\n;pä;;zoë@example.com;Zoë\n"
            .into(),
        "\"user\"|\"password\"|\"name\"\n\"ann\"|\"pw 1\"|\"Ann Lee\"\n\"zoë\"|\"pä\"|\"Zoë\"\n".into(),
    ];
    for file in files {
        let expected = [r#"ann@example.com "pw 1" "Ann Lee""#, r#"zoë@example.com "pä" "Zoë""#];
        assert_eq!(parse(&file).unwrap().0, expected, "{}", String::from_utf8_lossy(&file));
    }
}

#[test]
fn bad_rows_are_reported_with_their_lines() {
    let file = "Title\r\nuser,password\r\n\r\nann, pw \r\nbob,\r\n\r\nann,other\r\nc d,pw\r\neve,a,b\r\nfay;pw\r\ngus@other.example,pw\r\nhal,pw\r\n";
    let (users, report) = parse(file.as_bytes()).unwrap();
    assert_eq!(users, [r#"ann@example.com " pw " """#, r#"hal@example.com "pw" """#]);
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in [
        "password is empty line 5",
        "also in line 4 line 7",
        "line 8",
        "quotation marks line 9",
        "is ',' line 10",
        "passwords here line 11",
    ] {
        assert!(report.contains(expected), "{expected} in {report}");
    }
}

#[test]
fn ambiguous_files_are_refused_with_cause_and_line() {
    assert!(parse_error(b"Title\nuser,JID,password\n").starts_with(r#"line 2: the columns "user" and "JID""#));
    assert!(parse_error(b"user,password\nann,pw\nbob,\"pw\neve,pw\n").starts_with("line 3: a quotation mark"));
    assert!(parse_error(b"user,password,notes\nbob,pw,\"a\neve,pw,b\n").starts_with("line 2: a quotation mark"));
    assert!(parse_error(b"\nann,pw\n").starts_with("line 2: expected a header"));
    assert!(parse_error(b"user,password\nzo\xc3\xab,pw\nzo\xeb,pw\n").starts_with("line 3: the file is partly UTF-8"));
    assert_eq!(parse_error(b" \n"), "the file is empty");
    assert!(parse_error(b"PK\x03\x04").contains("save it as CSV"));
}
