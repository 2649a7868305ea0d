//! Tests a misconfigured or failing file store. Every test gives credentials and a loopback endpoint, so nothing asks
//! AWS.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use tokio::sync::Mutex;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
use vesta_tests::deployment::{DOMAIN, SingleServer, free_address};
use vesta_tests::http::{self, fetch_metric};
use vesta_tests::manual::{adapted_code_block, code_block};
use vesta_tests::process::{Output, Process, ProcessOptions, run_program, run_vesta};

use super::files::{get_file, put_file, request_slot};
use super::{listener_address, server_options};
use crate::fixtures::{new_user, wait_until};

const PAGE: &str = "operators/features/files.md";

/// A mock of S3 with only its basic requests.
#[derive(Default)]
pub(super) struct Bucket {
    objects: BTreeMap<String, Bytes>,
    /// Requests whose `METHOD URI` contains the text get this status and error code.
    refusal: Option<(&'static str, u16, &'static str)>,
}

pub(super) async fn answer(
    State(bucket): State<Arc<Mutex<Bucket>>>,
    Query(query): Query<HashMap<String, String>>,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> Response {
    let mut bucket = bucket.lock().await;
    if let Some((_, status, code)) = bucket.refusal.filter(|it| format!("{method} {uri}").contains(it.0)) {
        let document = format!("<Error><Code>{code}</Code><Region>eu-west-3</Region><Token-0>hush</Token-0></Error>");
        let status = StatusCode::from_u16(status).expect("a status");
        return (status, [("x-amz-bucket-region", "eu-west-3")], document).into_response();
    }
    if let Some(prefix) = query.get("prefix") {
        let names = bucket.objects.keys().filter_map(|key| key.strip_prefix(prefix.as_str()));
        let entries = BTreeSet::from_iter(names.map(|name| match name.split_once('/') {
            Some((folder, _)) => format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"),
            None => format!("<Contents><Key>{prefix}{name}</Key><Size>1</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"),
        }));
        return format!("<ListBucketResult>{}</ListBucketResult>", String::from_iter(entries)).into_response();
    }
    let key = uri.path().trim_start_matches("/vesta-files/");
    match method {
        Method::GET => return bucket.objects.get(key).cloned().ok_or(StatusCode::NOT_FOUND).into_response(),
        Method::PUT => bucket.objects.insert(key.into(), body),
        Method::DELETE => bucket.objects.remove(key),
        _ => return StatusCode::NOT_IMPLEMENTED.into_response(),
    };
    [("etag", "\"1\"")].into_response()
}

/// Returns the bucket, the settings for it, and its server.
async fn start_mock(directory: &Path) -> (Arc<Mutex<Bucket>>, String, AbortOnDropHandle<std::io::Result<()>>) {
    let bucket = Arc::<Mutex<Bucket>>::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let settings = manual_settings(directory, &format!("http://{}", listener.local_addr().expect("an address")));
    let server = axum::serve(listener, axum::Router::new().fallback(answer).with_state(bucket.clone()));
    (bucket, settings, AbortOnDropHandle::new(TaskTracker::new().spawn(server.into_future())))
}

fn manual_settings(directory: &Path, endpoint: &str) -> String {
    std::fs::write(directory.join("s3-secret"), "long-secret\n").expect("a writable directory");
    let actual = [("https://s3.example.com", endpoint), ("/etc/vesta", directory.to_str().expect("a plain path"))];
    adapted_code_block(PAGE, "[files]", &actual)
}

async fn check(directory: &Path, settings: &str) -> Output {
    let file = directory.join("vesta.toml");
    std::fs::write(&file, settings).expect("a writable directory");
    run_vesta(&["check", "files", "--config", file.to_str().expect("a plain path")], "").await
}

async fn expect_remedy(directory: &Path, settings: &str, remedy: &str) {
    let output = check(directory, settings).await;
    assert!(output.code != Some(0) && output.stderr.contains(remedy), "{remedy}: {output:?}");
    assert!(!output.stderr.contains("hush") && !output.stderr.contains("&#39;"), "{output:?}");
}

async fn wait_for_problem(server: &SingleServer, cause: Option<&str>) {
    wait_until("the list of problems", async || {
        let problems = server.endpoints.run_ctl_with_retry(&["cluster", "problems"], "").await;
        assert!(!problems.contains("the file store is failing"), "the log line repeats the problem: {problems}");
        let problem = problems.lines().find(|line| line.starts_with("file-store"));
        cause.map_or(problem.is_none(), |cause| problem.is_some_and(|it| it.contains(cause)))
    })
    .await;
    assert_eq!(fetch_metric(server.http_address, "vesta_web_file_store_failing").await, Some(cause.is_some().into()));
    let (status, body) = http::get(server.http_address, "/readyz").await.expect("an answer");
    assert!(status == 200 && body.contains(cause.unwrap_or("[ok] files")), "{body}");
    let (status, body) = http::get(server.http_address, "/readyz?require=files").await.expect("an answer");
    assert_eq!(status == 503, cause.is_some(), "{body}");
}

#[tokio::test]
async fn check_names_the_remedy() {
    let directory = tempfile::tempdir().unwrap();
    let (bucket, settings, _mock) = start_mock(directory.path()).await;
    let success = check(directory.path(), &settings).await.expect_success();
    assert!(code_block(PAGE, "vesta check files").contains(&success) && bucket.lock().await.objects.is_empty());
    for (request, status, code, remedy) in [
        ("", 301, "PermanentRedirect", "eu-west-3. Set files.s3_region"),
        ("", 400, "AuthorizationHeaderMalformed", "eu-west-3. Set files.s3_region"),
        ("", 404, "NoSuchBucket", "files.s3_bucket"),
        ("", 403, "InvalidAccessKeyId", "files.s3_access_key_id"),
        ("", 403, "SignatureDoesNotMatch", "files.s3_secret_file"),
        ("", 403, "RequestTimeTooSkewed", "clocks"),
        ("", 403, "SecondLevelDomainForbidden", "files.s3_virtual_hosted"),
        ("prefix=", 404, "NoSuchKey", "without the bucket's name"),
        ("PUT", 403, "AccessDenied", "s3:PutObject"),
        ("GET", 403, "AccessDenied", "s3:GetObject"),
        ("prefix=", 403, "AccessDenied", "s3:ListBucket"),
        ("DELETE", 403, "AccessDenied", "s3:DeleteObject"),
    ] {
        bucket.lock().await.refusal = Some((request, status, code));
        expect_remedy(directory.path(), &settings, remedy).await;
    }
}

#[tokio::test]
async fn failing_bucket_is_reported_until_it_recovers_and_one_bad_object_fails_alone() {
    let directory = tempfile::tempdir().unwrap();
    let (bucket, settings, _mock) = start_mock(directory.path()).await;
    bucket.lock().await.refusal = Some(("", 301, "PermanentRedirect"));
    // This folder fails every scan, so the scan is repeated.
    let locked = format!("{DOMAIN}/-locked/a");
    bucket.lock().await.objects.insert(locked.clone(), Bytes::new());
    let mut server = SingleServer::start_with(&server_options(&format!("{settings}sweep_interval = '1s'"))).await;
    server.process.wait_for_log("the file store is failing").await;
    wait_for_problem(&server, Some("eu-west-3")).await;
    server.process.wait_for_log("The store for uploads is failing: cannot write").await;
    let web = listener_address(&mut server.process, "http").await;
    let slot = request_slot(&mut new_user(&server.endpoints, "romeo", 1).await, "a", 1, "a/b").await;
    assert_eq!(put_file(web, &slot.put_path, b"1").await, 503);

    bucket.lock().await.refusal = Some(("locked", 403, "AccessDenied"));
    assert_eq!(put_file(web, &slot.put_path, b"1").await, 201);
    let live =
        bucket.lock().await.objects.keys().find(|key| key.starts_with(DOMAIN) && **key != locked).unwrap().clone();
    let orphan = format!("{live}-orphan");
    let keys = [format!("{live}-locked"), orphan.clone()];
    bucket.lock().await.objects.extend(keys.map(|key| (key, Bytes::new())));
    wait_until("the sweep", async || !bucket.lock().await.objects.contains_key(&orphan)).await;
    wait_for_problem(&server, None).await;
    assert!(bucket.lock().await.objects.remove(&live).is_some());
    assert_eq!(get_file(web, &slot.get_path, None).await.status(), 404);
}

#[tokio::test]
async fn directory_that_fails_later_is_reported() {
    // The checklist looks the domain up.
    let silent_dns = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let settings = format!("administration.dns_servers = ['{}']", silent_dns.local_addr().unwrap());
    let mut server = SingleServer::start_with(&server_options(&settings)).await;
    let web = listener_address(&mut server.process, "http").await;
    let slot = request_slot(&mut new_user(&server.endpoints, "romeo", 1).await, "a", 1, "a/b").await;
    let files = server.endpoints.admin_data_directory.join("files");
    std::fs::rename(&files, files.with_extension("moved")).unwrap();
    std::fs::write(&files, "not a directory").unwrap();
    assert_eq!(put_file(web, &slot.put_path, b"1").await, 503);
    wait_for_problem(&server, Some("files.directory")).await;
    let checklist = server.endpoints.run_ctl_with_retry(&["checklist", "show"], "").await;
    assert!(checklist.contains("upload\tattention"), "{checklist}");
}

#[tokio::test]
#[ignore = "needs MinIO: tests/run --full stores"]
async fn manual_works_with_minio_and_its_refusals_are_explained() {
    let temporary = tempfile::tempdir().unwrap();
    let address = free_address(None);
    let directory = temporary.path();
    let path = temporary.path().display();
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(directory.join("public.crt"), identity.cert.pem()).unwrap();
    std::fs::write(directory.join("private.key"), identity.signing_key.serialize_pem()).unwrap();
    std::fs::create_dir_all(directory.join("data/vesta-files")).unwrap();
    let variables =
        [("ROOT_USER", "vesta"), ("ROOT_PASSWORD", "long-secret"), ("SITE_REGION", "eu-central-1"), ("UPDATE", "off")];
    let environment = variables.map(|(name, value)| (format!("MINIO_{name}"), value.to_owned())).into();
    let program = run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/tool"), &["minio"]).await;
    let line = format!("server --address {address} --console-address {} -S {path} {path}/data", free_address(None));
    let arguments = Vec::from_iter(line.split(' '));
    let options = ProcessOptions { environment, ..Default::default() };
    let mut minio =
        Process::start_program("MinIO", program.trim().as_ref(), &arguments, &directory.join("log"), &options);
    minio.wait_for_log("API: https").await;

    let settings = manual_settings(directory, &format!("https://{address}")) + &format!("s3_ca = '{path}/public.crt'");
    check(directory, &settings).await.expect_success();
    std::fs::write(directory.join("wrong"), "wrong").unwrap();
    for (right, wrong, remedy) in [
        ("s3_region", "#", "eu-central-1. Set files.s3_region"),
        ("s3_ca", "#", "files.s3_ca"),
        ("vesta-files", "wrong", "files.s3_bucket"),
        ("\"vesta\"", "'wrong'", "files.s3_access_key_id"),
        ("s3-secret", "wrong", "files.s3_secret_file"),
        ("https:", "http:", "files.s3_endpoint"),
        (&address.to_string(), &format!("{address}/vesta-files"), "without the bucket's name"),
    ] {
        expect_remedy(directory, &settings.replace(right, wrong), remedy).await;
    }
    let mut server = SingleServer::start_with(&server_options(&settings)).await;
    let web = listener_address(&mut server.process, "http").await;
    let bytes = vec![7; 12_000_000];
    let slot = request_slot(&mut new_user(&server.endpoints, "romeo", 1).await, "a", bytes.len(), "a/b").await;
    assert_eq!(put_file(web, &slot.put_path, &bytes).await, 201);
    assert!(get_file(web, &slot.get_path, None).await.bytes().await.unwrap() == bytes);
}
