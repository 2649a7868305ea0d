//! Tests S3 access through a web identity, as with IRSA on EKS. S3, STS and the metadata service all point to mocks on
//! loopback.

use std::path::Path;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::StatusCode;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use vesta_tests::pki::Ca;
use vesta_tests::process::run_vesta_with_env;

const GRANT: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
    <AccessKeyId>temporary</AccessKeyId><SecretAccessKey>hush</SecretAccessKey><SessionToken>hush-session</SessionToken>\
    <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
const REFUSAL: &str = "<ErrorResponse><Error><Code>AccessDenied</Code>\
    <Message>Not authorized to perform sts:AssumeRoleWithWebIdentity</Message></Error></ErrorResponse>";

fn tls_acceptor(directory: &Path) -> TlsAcceptor {
    let certificate = CertificateDer::from_pem_file(directory.join("server.pem")).expect("a certificate");
    let key = PrivateKeyDer::from_pem_file(directory.join("server.key")).expect("a key");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = builder.expect("a protocol version").with_no_client_auth().with_single_cert(vec![certificate], key);
    Arc::new(config.expect("a matching key")).into()
}

async fn serve_sts(listener: TcpListener, tls: TlsAcceptor) -> std::io::Result<()> {
    loop {
        let mut stream = tls.accept(listener.accept().await?.0).await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await?.into());
        }
        let (status, body) = match head {
            _ if head.contains("WebIdentityToken=hush-valid") => ("200 OK", GRANT),
            _ if head.contains("WebIdentityToken=hush-foreign") => ("403 Forbidden", REFUSAL),
            _ => ("404 Not Found", ""),
        };
        stream.write_all(format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}").as_bytes()).await?;
        stream.shutdown().await?;
    }
}

async fn require_session_token(request: Request) -> Result<Request, StatusCode> {
    let has_token = request.headers().get("x-amz-security-token").is_some_and(|token| token == "hush-session");
    has_token.then_some(request).ok_or(StatusCode::FORBIDDEN)
}

async fn serve_s3(listener: TcpListener) -> std::io::Result<()> {
    let routes = axum::Router::new().fallback(super::file_store::answer).with_state(Arc::default());
    axum::serve(listener, routes.layer(axum::middleware::map_request(require_session_token))).await
}

#[tokio::test]
async fn token_file_is_exchanged_for_bucket_credentials() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    ca.issue_for_loopback(directory.path());
    let s3 = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sts = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let s3_url = format!("http://{}", s3.local_addr().unwrap());
    let sts_url = format!("https://{}", sts.local_addr().unwrap());
    let mut mocks = JoinSet::new();
    mocks.spawn(serve_s3(s3));
    mocks.spawn(serve_sts(sts, tls_acceptor(directory.path())));

    let token_file = directory.path().join("token");
    let variables = [
        ("VESTA_FILES_S3_BUCKET", "vesta-files"),
        ("VESTA_FILES_S3_ENDPOINT", &s3_url),
        ("VESTA_FILES_S3_CA", ca.certificate_path.to_str().unwrap()),
        ("AWS_ROLE_ARN", "arn:aws:iam::111122223333:role/vesta"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.to_str().unwrap()),
        ("AWS_ENDPOINT_URL_STS", &sts_url),
        ("AWS_METADATA_ENDPOINT", &s3_url),
        ("NO_PROXY", "127.0.0.1"),
    ];
    let check = async || run_vesta_with_env(&variables, &["check", "files"], "").await;
    assert!(check().await.stderr.contains("Correct AWS_WEB_IDENTITY_TOKEN_FILE"));
    for (token, remedy) in [("hush-foreign", "trust policy"), ("hush-misrouted", "STS is unavailable")] {
        std::fs::write(&token_file, token).unwrap();
        let output = check().await;
        assert!(output.stderr.contains(remedy) && !output.stderr.contains("hush"), "{output:?}");
    }
    std::fs::write(&token_file, "hush-valid").unwrap();
    check().await.expect_success();
}
