//! Turns an error of the file store into its cause and remedy. `object_store` exposes a response's status and body only
//! as text.

use std::error::Error;
use std::io::{self, ErrorKind};

use super::s3::OtherRegion;

const MAX_DETAIL_CHARS: usize = 200;
const ADDRESSING: &str = "Check that files.s3_endpoint is the URL of the S3 API without the bucket's name, and whether the \
    provider needs files.s3_virtual_hosted";
const WRONG_REGION: &str =
    "The bucket is in another region. Correct files.s3_region, and files.s3_endpoint if it is set";
const FULL: &str = "The storage is full. Add space, or lower modules.upload.keep_seconds";

/// An operation on the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Write,
    Read,
    List,
    Delete,
}

impl Operation {
    fn verb_and_permission(self) -> (&'static str, &'static str) {
        match self {
            Self::Write => ("write", "s3:PutObject"),
            Self::Read => ("read", "s3:GetObject"),
            Self::List => ("list", "s3:ListBucket"),
            Self::Delete => ("delete", "s3:DeleteObject"),
        }
    }

    /// Describes a failure of this operation. It omits most of an S3 error document, which can repeat the request's
    /// session token.
    pub fn explain(self, error: &(dyn Error + 'static)) -> String {
        let root = root_cause(error);
        let text = root.to_string();
        let (detail, remedy) = if let Some(OtherRegion(region)) = root.downcast_ref() {
            ("redirected".into(), region_remedy(region))
        } else if let Some(code) = element_text(&text, "Code") {
            let message = unescape_quotes(element_text(&text, "Message").unwrap_or_default());
            (format!("{code}: {message}"), self.s3_remedy(code, &text))
        } else {
            let remedy = transport_remedy(&format!("{error} {text}"), root.downcast_ref().map(io::Error::kind));
            (text, remedy.into())
        };
        let detail = String::from_iter(detail.chars().filter(|it| !it.is_control()).take(MAX_DETAIL_CHARS));
        let (verb, _) = self.verb_and_permission();
        format!("cannot {verb} files ({detail}). {remedy}")
    }

    /// The remedy for an S3 error `document` with this `code`.
    fn s3_remedy(self, code: &str, document: &str) -> String {
        let remedy = match code {
            "AuthorizationHeaderMalformed" | "InvalidRegion" | "IllegalLocationConstraintException" => {
                return element_text(document, "Region").map_or_else(|| WRONG_REGION.into(), region_remedy);
            }
            "AccessDenied" if document.contains("AssumeRoleWithWebIdentity") => {
                "Check AWS_ROLE_ARN, and that the role's trust policy names this pod's service account"
            }
            "InvalidIdentityToken" | "ExpiredTokenException" => {
                "Check AWS_WEB_IDENTITY_TOKEN_FILE, and that IAM has the token's issuer as an OIDC provider"
            }
            "AccessDenied" | "AllAccessDisabled" => {
                let (_, permission) = self.verb_and_permission();
                return format!("Check the access key, and allow it {permission} on the bucket");
            }
            "NoSuchBucket" => "The bucket does not exist. Create it, or correct files.s3_bucket",
            "InvalidAccessKeyId" => "The server does not know the access key. Correct files.s3_access_key_id",
            "SignatureDoesNotMatch" => "Correct the secret in files.s3_secret_file. A proxy must keep the Host header",
            "ExpiredToken" | "InvalidToken" => "Renew or unset AWS_SESSION_TOKEN",
            "RequestTimeTooSkewed" | "RequestExpired" => "Synchronize the clocks of this machine and the server",
            "SecondLevelDomainForbidden" | "PathStyleDomainForbidden" | "VirtualHostDomainRequired" => {
                "Set files.s3_virtual_hosted = true"
            }
            "QuotaExceeded" | "XMinioStorageFull" | "XMinioAdminBucketQuotaExceeded" => FULL,
            "NoSuchKey" | "InvalidBucketName" | "InvalidURI" | "MethodNotAllowed" | "NotImplemented" => ADDRESSING,
            _ if document.contains("Object Lock") => "Use a bucket without a retention period, because files expire",
            _ => "Check the S3 server's state, and the bucket's settings",
        };
        remedy.into()
    }
}

/// The last error in the chain of sources.
fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    root
}

fn region_remedy(region: &str) -> String {
    format!(
        "The bucket is in the region {region:.40}. Set files.s3_region to that, and make files.s3_endpoint match if it is set"
    )
}

/// The remedy for an error without an S3 error document. It is chosen by phrases in the error texts of `object_store`,
/// its HTTP client and rustls.
fn transport_remedy(text: &str, kind: Option<ErrorKind>) -> &'static str {
    let has = |part| text.contains(part);
    if matches!(kind, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded)) {
        FULL
    } else if has("LocalFileSystem") {
        "Check that files.directory is mounted, and that Vesta's user may write to it"
    } else if has("/latest/api/token") || has("/latest/meta-data/") {
        "No credentials were found. Set files.s3_access_key_id and files.s3_secret_file, or give the machine a role"
    } else if has("Failed to read token file") {
        "Correct AWS_WEB_IDENTITY_TOKEN_FILE, or the file's permissions"
    } else if has("POST REDACTED") {
        // `object_store` redacts only the URL of STS, the AWS service that issues temporary credentials, because that
        // URL contains the token.
        "STS is unavailable. Check the network, and AWS_ENDPOINT_URL_STS if it is set"
    } else if has("redirect without LOCATION") {
        WRONG_REGION
    } else if has("UnsupportedCertVersion") || has("CaUsedAsEndEntity") {
        "Reissue the server's certificate as X.509 version 3, with a subjectAltName and CA:FALSE"
    } else if has("UnknownIssuer") {
        "The server's certificate is not trusted. Set files.s3_ca to the file of its CA"
    } else if has("invalid peer certificate") {
        "The certificate must be current, and name the host in files.s3_endpoint"
    } else if has("corrupt message") {
        "The server does not use TLS on this port. Correct files.s3_endpoint"
    } else if has("status code: 413") {
        "Let the proxy in front of the S3 server pass requests of 5 MiB"
    } else if has("status code: 401") || has("status code: 403") {
        "Check the access key and its permissions"
    } else if has("status code: 5") || has("status code: 429") || has("HTTP error") {
        "The S3 server is unavailable. If that lasts, check files.s3_endpoint and the network"
    } else {
        ADDRESSING
    }
}

/// The text of the first element `name` in an XML document, unless that text is empty.
fn element_text<'a>(document: &'a str, name: &str) -> Option<&'a str> {
    let (_, after_start_tag) = document.split_once(&format!("<{name}>"))?;
    after_start_tag.split('<').next().filter(|text| !text.is_empty())
}

fn unescape_quotes(xml: &str) -> String {
    xml.replace("&#39;", "'").replace("&apos;", "'").replace("&#34;", "\"").replace("&quot;", "\"")
}

/// Whether one object is missing, as opposed to its bucket.
pub(crate) fn is_missing_object(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotFound { source, .. } if !source.to_string().contains("NoSuchBucket"))
}
