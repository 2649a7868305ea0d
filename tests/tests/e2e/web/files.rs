//! Tests HTTP File Upload (XEP-0363).

use std::net::SocketAddr;
use std::path::Path;

use reqwest::Response;
use tokio::io::AsyncWriteExt;
use vesta_tests::deployment::{Cluster, DOMAIN, SingleServer, free_address};
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;
use vesta_tests::process::Process;
use vesta_tests::raw::RawConnection;
use vesta_xmpp::ns;

use super::{PUBLIC_URL, http_client, listener_address, server_options};
use crate::fixtures::{ctl_json, new_user, run_ctl, start_program, wait_until};

/// The PUT and GET paths of an upload slot.
pub(super) struct Slot {
    pub(super) put_path: String,
    pub(super) get_path: String,
}

pub(super) async fn request_slot(user: &mut TestClient, name: &str, size: usize, media_type: &str) -> Slot {
    let request =
        format!("<request xmlns='{}' filename='{name}' size='{size}' content-type='{media_type}'/>", ns::HTTP_UPLOAD);
    let response = user.send_iq(&format!("type='get' to='upload.{DOMAIN}'"), &request).await;
    let path = |name| {
        let url = response.child(ns::HTTP_UPLOAD, "slot")?.child(ns::HTTP_UPLOAD, name)?.attribute("url")?;
        url.strip_prefix(PUBLIC_URL).map(str::to_owned)
    };
    path("put")
        .zip(path("get"))
        .map(|(put_path, get_path)| Slot { put_path, get_path })
        .unwrap_or_else(|| panic!("{response:?}"))
}

pub(super) async fn put_file(manager: SocketAddr, path: &str, bytes: &[u8]) -> u16 {
    let response = http_client().put(format!("http://{manager}{path}")).body(bytes.to_vec()).send().await;
    response.expect("a response").status().as_u16()
}

pub(super) async fn get_file(manager: SocketAddr, path: &str, range: Option<&str>) -> Response {
    let mut request = http_client().get(format!("http://{manager}{path}"));
    if let Some(range) = range {
        request = request.header("Range", range);
    }
    request.send().await.expect("a response")
}

fn count_files(directory: &Path) -> usize {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| if entry.path().is_dir() { count_files(&entry.path()) } else { 1 }).sum()
}

#[tokio::test]
async fn upload_must_match_its_slot_and_active_content_is_served_as_an_attachment() {
    let mut server = SingleServer::start_with(&server_options("")).await;
    let web = listener_address(&mut server.process, "http").await;
    let mut romeo = new_user(&server.endpoints, "romeo", 1).await;
    let Slot { put_path: path, get_path: link } = request_slot(&mut romeo, "ä &quot;1?.png", 10, "image/png").await;
    assert_eq!(get_file(web, &link, None).await.status(), 404);
    for altered in [link.clone(), format!("{link}?{}", "0".repeat(32)), path.replace(".png", ".html")] {
        assert_eq!(put_file(web, &altered, b"0123456789").await, 403, "{altered}");
    }
    assert_eq!([put_file(web, &path, b"012345678").await, put_file(web, &path, b"01234567890").await], [400, 400]);
    let mut broken = RawConnection::connect(web).await;
    broken.send(format!("PUT {path} HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\nExpect: 100-continue\r\n\r\n")).await;
    assert!(broken.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 100"));
    broken.send("01234").await;
    assert_eq!(put_file(web, &path, b"9876543210").await, 409);
    drop(broken);
    wait_until("the slot to be released", async || put_file(web, &path, b"0123456789").await == 201).await;
    assert_eq!(put_file(web, &path, b"9876543210").await, 409);

    let file = get_file(web, &link, None).await;
    assert_eq!(file.headers()["content-type"], "image/png");
    assert_eq!(file.headers()["content-disposition"], "inline; filename*=UTF-8''%C3%A4%20%221%3F%2Epng");
    assert_eq!(file.text().await.unwrap(), "0123456789");
    for (range, status, text) in
        [("bytes=2-4", 206, "234"), ("bytes=-3", 206, "789"), ("bytes=8-99", 206, "89"), ("bytes=10-", 416, "")]
    {
        let part = get_file(web, &link, Some(range)).await;
        assert_eq!((part.status().as_u16(), part.text().await.unwrap().as_str()), (status, text), "{range}");
    }

    for (name, media_type) in [("a.html", "text/html"), ("a.svg", "image/svg+xml"), ("a.png", "image/png, text/html")] {
        let slot = request_slot(&mut romeo, name, 8, media_type).await;
        assert_eq!(put_file(web, &slot.put_path, b"<script>").await, 201);
        let file = get_file(web, &slot.get_path, None).await;
        let header = |name: &str| file.headers()[name].to_str().unwrap();
        assert_eq!([header("content-type"), header("x-content-type-options")], ["application/octet-stream", "nosniff"]);
        assert!(header("content-disposition").starts_with("attachment"));
        assert!(header("content-security-policy").contains("sandbox"));
    }
}

#[tokio::test]
async fn files_follow_renames_and_keep_their_urls() {
    let mut server = SingleServer::start_with(&server_options("")).await;
    let web = listener_address(&mut server.process, "http").await;
    let ctl = async |line: &str| run_ctl(&server.endpoints, &line.replace('@', &format!("@{DOMAIN}"))).await;
    let upload_as_new_romeo = async |name: &str| {
        let slot = request_slot(&mut new_user(&server.endpoints, "romeo", 1).await, name, 1, "image/png").await;
        assert_eq!(put_file(web, &slot.put_path, b"x").await, 201);
        slot.get_path
    };
    let own = upload_as_new_romeo("own.png").await;
    ctl("user rename romeo@ rome").await;
    let heirs = upload_as_new_romeo("heir.png").await;
    ctl("user rename rome@ roman").await;
    for (line, expected) in [("user files roman@", [true, false]), ("user files romeo@", [false, true])] {
        let files = ctl(line).await;
        assert_eq!(["own.png", "heir.png"].map(|name| files.contains(name)), expected, "{files}");
    }
    for (line, expected) in [("user erase romeo@", [200, 404]), ("user remove roman@", [404, 404])] {
        ctl(line).await;
        assert_eq!([get_file(web, &own, None).await.status(), get_file(web, &heirs, None).await.status()], expected);
    }
}

#[tokio::test]
async fn deleted_file_leaves_the_disk_before_it_frees_the_quota() {
    let mut server = SingleServer::start_with(&server_options("modules.upload.account_bytes_max = 250")).await;
    let web = listener_address(&mut server.process, "http").await;
    let mut romeo = new_user(&server.endpoints, "romeo", 1).await;
    for _ in 0..3 {
        let slot = request_slot(&mut romeo, "a", 200, "a/b").await;
        assert_eq!(put_file(web, &slot.put_path, &[0; 200]).await, 201);
        let files = ctl_json(&server.endpoints, &format!("user files romeo@{DOMAIN}")).await;
        let id = files["items"][0]["id"].as_str().unwrap();
        run_ctl(&server.endpoints, &format!("user delete-file romeo@{DOMAIN} {id}")).await;
        assert_eq!(count_files(&server.endpoints.admin_data_directory.join("files")), 0);
    }
}

#[tokio::test]
async fn removed_accounts_files_leave_the_disk_at_once() {
    let mut server = SingleServer::start_with(&server_options("modules.registration.enabled = true")).await;
    let web = listener_address(&mut server.process, "http").await;
    let ctl = async |line: &str| run_ctl(&server.endpoints, &line.replace('@', &format!("@{DOMAIN}"))).await;
    let file_count = || count_files(&server.endpoints.admin_data_directory.join("files"));
    let new_uploader = async || {
        let mut romeo = new_user(&server.endpoints, "romeo", 1).await;
        let slot = request_slot(&mut romeo, "a", 200, "a/b").await;
        assert_eq!(put_file(web, &slot.put_path, &[0; 200]).await, 201);
        romeo
    };
    // This account's file shares its folder with those of the later Romeos.
    new_uploader().await;
    ctl("user rename romeo@ roman").await;

    new_uploader().await;
    ctl("user remove romeo@").await;
    assert_eq!(file_count(), 1);

    new_uploader().await.send_iq("type='set'", "<query xmlns='jabber:iq:register'><remove/></query>").await;
    assert_eq!(file_count(), 1);

    let report = ctl("user erase roman@").await;
    assert!(report.contains("1 files") && !report.contains("sweep"), "{report}");
    assert_eq!(file_count(), 0);
}

#[tokio::test]
async fn sweep_of_a_host_without_uploads_causes_no_warning() {
    let settings =
        "modules.upload.enabled = false\nfiles.sweep_interval = '1s'\ntelemetry.log = 'info,vesta_engine=debug'";
    let mut server = SingleServer::start_with(&server_options(settings)).await;
    server.process.wait_for_log("a domain that is not served").await;
    let log = server.process.read_log();
    assert!(!log.contains("dropped an event"), "{log}");
}

#[tokio::test]
async fn slots_and_files_expire() {
    let settings = "modules.upload = { slot_seconds = 5, keep_seconds = 5 }\nfiles.sweep_interval = '1s'";
    let mut server = SingleServer::start_with(&server_options(settings)).await;
    let web = listener_address(&mut server.process, "http").await;
    let mut romeo = new_user(&server.endpoints, "romeo", 1).await;
    let unused = request_slot(&mut romeo, "a", 1, "a/b").await;
    let used = request_slot(&mut romeo, "b", 1, "a/b").await;
    assert_eq!(put_file(web, &used.put_path, b"1").await, 201);
    server.process.wait_for_log("deleted expired files").await;
    assert_eq!(count_files(&server.endpoints.admin_data_directory.join("files")), 0);
    assert_eq!(get_file(web, &used.get_path, None).await.status(), 404);
    assert_eq!(put_file(web, &unused.put_path, b"1").await, 403);
}

/// The account's quota of upload buffer memory allows only ten of this test's 24 uploads at a time, so the rest are
/// queued.
#[tokio::test]
async fn queued_uploads_do_not_block_others_on_the_same_connection() {
    const FILE_BYTES: usize = 1 << 20;
    let mut server = SingleServer::start_with(&server_options("limits.memory = '160 MiB'")).await;
    let https = listener_address(&mut server.process, "https").await;
    let mut romeo = new_user(&server.endpoints, "romeo", 1).await;
    let root = reqwest::Certificate::from_der(&server.endpoints.certificate.der).unwrap();
    let client = reqwest::Client::builder().no_proxy().resolve(DOMAIN, https).tls_certs_only([root]);
    let client = client.timeout(vesta_tests::WAIT_TIMEOUT).build().unwrap();
    let url = |path: &str| format!("https://{DOMAIN}:{}{path}", https.port());
    assert_eq!(client.get(url("/")).send().await.unwrap().version(), reqwest::Version::HTTP_2);
    let mut uploads = Vec::new();
    for _ in 0..24 {
        uploads.push(
            client
                .put(url(&request_slot(&mut romeo, "f", FILE_BYTES, "a/b").await.put_path))
                .body(vec![7; FILE_BYTES])
                .send(),
        );
    }
    for response in futures_util::future::join_all(uploads).await {
        assert_eq!(response.unwrap().status(), 201);
    }
}

#[tokio::test]
async fn memory_does_not_grow_with_the_size_of_a_file() {
    const FILE_BYTES: usize = 100 << 20;
    let mut server = SingleServer::start_with(&server_options("")).await;
    let web = listener_address(&mut server.process, "http").await;
    let slot = request_slot(&mut new_user(&server.endpoints, "romeo", 1).await, "large", FILE_BYTES, "a/b").await;
    let before = server.process.anonymous_memory_bytes();
    let mut peak = 0;
    let mut upload = RawConnection::connect(web).await;
    upload.send(format!("PUT {} HTTP/1.1\r\nHost: a\r\nContent-Length: {FILE_BYTES}\r\n\r\n", slot.put_path)).await;
    for _ in 0..FILE_BYTES >> 20 {
        upload.0.write_all(&vec![7; 1 << 20]).await.unwrap();
        peak = peak.max(server.process.anonymous_memory_bytes());
    }
    assert!(upload.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 201"));
    let mut download = get_file(web, &slot.get_path, None).await;
    let mut received = 0;
    peak = peak.max(server.process.anonymous_memory_bytes());
    while let Some(chunk) = download.chunk().await.unwrap() {
        received += chunk.len();
    }
    assert_eq!(received, FILE_BYTES);
    assert!(peak < before + FILE_BYTES as u64 / 2, "the file was buffered: {before} bytes before, {peak} at the peak");
}

/// Starts SeaweedFS with the bucket `files`. Returns the process and its S3 address.
async fn start_s3_server(directory: &Path) -> (Process, SocketAddr) {
    let tool = std::process::Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tool")).arg("weed").output();
    let weed = String::from_utf8(tool.expect("tests/tool runs").stdout).expect("a path");
    let identities = r#"{"identities": [
        {"name": "vesta", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin"]},
        {"name": "anonymous", "actions": ["Admin"]}]}"#;
    std::fs::write(directory.join("s3.json"), identities).expect("a writable directory");
    let s3 = free_address(None);
    let path = directory.display();
    let mut arguments = format!(
        "server -dir={path} -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 \
         -master.raftHashicorp -s3 -s3.config={path}/s3.json -s3.port={} -s3.port.iceberg=0",
        s3.port()
    );
    for port in [
        "master.port",
        "volume.port",
        "filer.port",
        "master.port.grpc",
        "volume.port.grpc",
        "filer.port.grpc",
        "s3.port.grpc",
    ] {
        arguments += &format!(" -{port}={}", free_address(None).port());
    }
    let arguments: Vec<_> = arguments.split(' ').collect();
    let process = start_program("weed", Path::new(weed.trim()), &arguments, &directory.join("log"));
    poll_until("the bucket", async || {
        http_client().put(format!("http://{s3}/files")).send().await.ok()?.error_for_status().ok()
    })
    .await;
    (process, s3)
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, SeaweedFS: tests/run --full extended"]
async fn file_in_s3_is_served_by_any_manager_and_deleted_with_its_account() {
    let directory = tempfile::tempdir().unwrap();
    let (_weed, s3) = start_s3_server(directory.path()).await;
    let secret = directory.path().join("secret");
    std::fs::write(&secret, "secret\n").unwrap();
    let settings = format!(
        "[files]\ns3_bucket = 'files'\ns3_endpoint = 'http://{s3}'\ns3_access_key_id = 'id'\ns3_secret_file = {secret:?}\nsweep_interval = '1s'"
    );
    let mut cluster = Cluster::start_with(&server_options(&settings)).await;
    let first = listener_address(&mut cluster.managers[0].process, "http").await;
    let second = listener_address(&mut cluster.managers[1].process, "http").await;
    let mut romeo = new_user(&cluster.endpoints, "romeo", 1).await;
    let mut juliet = new_user(&cluster.endpoints, "juliet", 1).await;
    let bytes: Vec<u8> = (0..12_000_000u32).map(|number| (number % 251) as u8).collect();
    let large = request_slot(&mut romeo, "a", bytes.len(), "a/b").await;
    let small = request_slot(&mut juliet, "b", 1, "a/b").await;
    assert_eq!(
        [put_file(first, &large.put_path, &bytes).await, put_file(second, &small.put_path, b"1").await],
        [201, 201]
    );
    assert_eq!(put_file(first, &small.put_path, b"2").await, 409);
    assert!(get_file(second, &large.get_path, None).await.bytes().await.unwrap() == bytes);
    let part = get_file(second, &large.get_path, Some("bytes=6000000-6000009")).await;
    assert_eq!(part.bytes().await.unwrap(), bytes[6_000_000..6_000_010]);

    let objects = async || {
        get_file(s3, "/files?list-type=2", None).await.text().await.unwrap().matches(&format!("<Key>{DOMAIN}/")).count()
    };
    assert_eq!(objects().await, 2);
    cluster.endpoints.run_ctl_with_retry(&["user", "remove", &format!("romeo@{DOMAIN}")], "").await;
    assert_eq!(get_file(second, &large.get_path, None).await.status(), 404);
    wait_until("the object to be deleted", async || objects().await == 1).await;
    assert_eq!(get_file(first, &small.get_path, None).await.text().await.unwrap(), "1");
}
