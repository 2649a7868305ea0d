//! Generates a certificate for a virtual host that has none configured, so that the first start needs no set-up.
//!
//! Some clients cannot accept a self-signed certificate, but can trust a CA. So each host gets a CA of its own.
//! Trusting it is safe: it is name-constrained to that host, and its key is discarded once it has signed the
//! certificate.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CidrSubnet, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P384_SHA384,
};

use super::TlsError;
use super::config::HostCertificate;

/// Precedes the host in the common name of its CA.
pub(super) const LOCAL_CA_NAME_PREFIX: &str = "Vesta local CA for ";

/// The permissions of a key, and of a certificate.
const PRIVATE_FILE_MODE: u32 = 0o600;
const PUBLIC_FILE_MODE: u32 = 0o644;

/// The file of the CA that has issued `host`'s certificate under `data`. A certificate from release 0.1.1 has none.
pub fn local_ca_file(data: &Path, host: &str) -> PathBuf {
    data.join(format!("{}.ca.pem", file_name(host)))
}

/// The files of `host`'s certificate under `data`, which need not exist.
pub(super) fn certificate_files(data: &Path, host: &str) -> HostCertificate {
    HostCertificate {
        host: host.to_owned(),
        certificate: data.join(format!("{}.crt.pem", file_name(host))),
        key: data.join(format!("{}.key.pem", file_name(host))),
    }
}

/// Returns the files of `host`'s certificate under `data`, and creates them if they are missing.
///
/// # Errors
/// The directory is not writable, or the host name is not valid in a certificate.
pub(crate) fn ensure_certificate(data: &Path, host: &str) -> Result<HostCertificate, TlsError> {
    let files = certificate_files(data, host);
    if files.certificate.exists() && files.key.exists() {
        return Ok(files);
    }
    let IssuedCertificate { chain, key, ca } = generate(host)?;
    let ca_file = local_ca_file(data, host);
    fs::create_dir_all(data).map_err(|source| TlsError::File { path: data.to_owned(), source })?;
    // Write the key first, so that a certificate never exists without its key.
    write_file(&files.key, &key, PRIVATE_FILE_MODE)?;
    write_file(&ca_file, &ca, PUBLIC_FILE_MODE)?;
    write_file(&files.certificate, &chain, PUBLIC_FILE_MODE)?;
    // No public CA issues certificates for `localhost`, so a warning would not help there.
    if host != "localhost" {
        tracing::warn!(host, certificate = %files.certificate.display(), ca = %ca_file.display(), "no certificate is configured; issued one from a local CA. Set hosts.certificate for production");
    }
    Ok(files)
}

/// Overwrites the files. Both are written before either is renamed, so that a full disk leaves the old pair.
pub(super) fn replace_certificate_files(files: &HostCertificate, certificate: &str, key: &str) -> Result<(), TlsError> {
    write_file(&files.key.with_extension("new"), key, PRIVATE_FILE_MODE)?;
    write_file(&files.certificate.with_extension("new"), certificate, PUBLIC_FILE_MODE)?;
    for path in [&files.key, &files.certificate] {
        fs::rename(path.with_extension("new"), path).map_err(|source| TlsError::File { path: path.clone(), source })?;
    }
    Ok(())
}

/// A generated certificate chain with its key and its CA certificate, all in PEM.
pub(super) struct IssuedCertificate {
    /// The host's certificate followed by the CA's, so that the file also works as a client's trust store.
    pub(super) chain: String,
    pub(super) key: String,
    ca: String,
}

/// Generates a CA and a certificate for `host`. The host is the certificate's only name. The keys are ECDSA P-384,
/// because the XMPP library iksemel supports no smaller curve.
pub(super) fn generate(host: &str) -> Result<IssuedCertificate, TlsError> {
    let failed = |error: &dyn std::fmt::Display| TlsError::SelfSigningFailed {
        host: host.to_owned(),
        reason: error.to_string(),
    };
    let name = idna::domain_to_ascii(host).map_err(|error| failed(&error))?;
    issue(&name).map_err(|error| failed(&error))
}

/// Creates a CA that is restricted to `name`, and signs a certificate for `name` with it.
fn issue(name: &str) -> Result<IssuedCertificate, rcgen::Error> {
    let subject = |common_name: &str| {
        let mut subject = DistinguishedName::new();
        subject.push(DnType::CommonName, common_name);
        subject
    };
    // Dates after 2049 have another encoding (RFC 5280 §4.1.2.5), which the library SleekXMPP cannot parse. Besides,
    // the TLS library Botan, which the IRC gateway biboumi uses, aborts if a trusted CA expires in rcgen's default
    // year, 4096.
    let not_after = rcgen::date_time_ymd(2049, 12, 31);
    let mut ca = CertificateParams::default();
    ca.not_after = not_after;
    ca.distinguished_name = subject(&format!("{LOCAL_CA_NAME_PREFIX}{name}"));
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    ca.name_constraints = Some(name_constraints(name));
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384)?)?;

    let mut params = CertificateParams::new([name.to_owned()])?;
    params.not_after = not_after;
    params.distinguished_name = subject(name);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384)?;
    Ok(IssuedCertificate {
        chain: params.signed_by(&key, &ca)?.pem() + &ca.pem(),
        key: key.serialize_pem(),
        ca: ca.pem(),
    })
}

/// Restricts the CA to `name`. Both DNS names and IP addresses need a constraint, or they are unrestricted (RFC
/// 5280 §4.2.1.10).
fn name_constraints(name: &str) -> NameConstraints {
    let subnet = |address, prefix| GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, prefix));
    match name.parse::<IpAddr>() {
        Ok(address) => NameConstraints {
            permitted_subtrees: vec![
                subnet(address, if address.is_ipv4() { 32 } else { 128 }),
                GeneralSubtree::DnsName(name.to_owned()),
            ],
            excluded_subtrees: Vec::new(),
        },
        Err(_) => NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName(name.to_owned())],
            // Exclude all IP addresses: 0.0.0.0/0 and ::/0.
            excluded_subtrees: vec![subnet([0u8; 4].into(), 0), subnet([0u8; 16].into(), 0)],
        },
    }
}

/// A prepared domainpart contains no `/`, but IPv6 literals contain `:` and brackets, which some file systems reject.
fn file_name(host: &str) -> String {
    host.chars().map(|c| if c.is_alphanumeric() || matches!(c, '.' | '-') { c } else { '_' }).collect()
}

fn write_file(path: &Path, text: &str, mode: u32) -> Result<(), TlsError> {
    let at_path = |source| TlsError::File { path: path.to_owned(), source };
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(path).map_err(at_path)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(at_path)
}
