//! Finds the certificates and private keys in uploaded files. No error quotes a file, because errors go into the audit
//! log.

use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use vesta_xmpp::sasl::decode_base64;
use x509_parser::parse_x509_certificate;

use crate::error::{ErrorKind, Notice, Result};

const PEM_BEGIN: &str = "-----BEGIN ";
/// The encoded object identifier 1.2.840.113549.1, which the number of a PKCS standard follows.
const PKCS_OID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";
/// The identifier of a container or cipher starts within this many bytes from the start of a file.
const PKCS_OID_OFFSET_MAX: usize = 20;
const JAVA_KEYSTORE_MAGIC: &[u8] = b"\xfe\xed\xfe\xed";

/// The certificates and keys of all files, in DER.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) certificates: Vec<Vec<u8>>,
    pub(super) keys: Vec<PrivateKeyDer<'static>>,
}

impl Contents {
    /// Adds the file of an input field, which is in base64 or is PEM text.
    pub(super) fn add_file(&mut self, field: &str, value: &str) -> Result<()> {
        let bytes = if value.contains(PEM_BEGIN) { Ok(value.as_bytes().to_vec()) } else { decode_lines(value) };
        let outcome = bytes.and_then(|bytes| self.add_bytes(bytes));
        outcome.map_err(|problem| ErrorKind::Invalid.because(problem.reworded(|it| format!("{field} {it}"))).at(field))
    }

    /// Adds a file in PEM or DER. An empty file is ignored.
    fn add_bytes(&mut self, bytes: Vec<u8>) -> std::result::Result<(), Notice> {
        // PEM is ASCII, so dropping the zero bytes decodes the UTF-16 that PowerShell writes.
        let text = String::from_utf8_lossy(&bytes).replace('\0', "");
        if !text.contains(PEM_BEGIN) {
            return if bytes.is_empty() { Ok(()) } else { self.add_der(bytes) };
        }
        self.add_pem(&text)
    }

    /// Adds the sections that hold certificates or keys, and skips the others.
    fn add_pem(&mut self, text: &str) -> std::result::Result<(), Notice> {
        // This error stands unless the file has at least one usable section.
        let mut outcome = Err(if text.contains("CERTIFICATE REQUEST-----") {
            notice!(
                "certificate-is-request",
                "is a signing request; upload the certificate that the CA has issued for it"
            )
        } else {
            unreadable()
        });
        for section in text.split(PEM_BEGIN).skip(1) {
            let (label, rest) = section.split_once("-----").ok_or_else(unreadable)?;
            let (body, _) = rest.split_once("-----END ").ok_or_else(unreadable)?;
            // This header marks OpenSSL's traditional encrypted keys.
            if body.contains("Proc-Type:") {
                return Err(encrypted());
            }
            if ["CERTIFICATE", "PRIVATE KEY", "PKCS7"].iter().any(|kind| label.ends_with(kind)) {
                self.add_der(decode_lines(body)?)?;
                outcome = Ok(());
            }
        }
        outcome
    }

    /// Adds one certificate or private key.
    fn add_der(&mut self, der: Vec<u8>) -> std::result::Result<(), Notice> {
        // OpenSSL's TRUSTED CERTIFICATE has trust settings after the certificate.
        if let Ok(length) = parse_x509_certificate(&der).map(|(rest, _)| der.len() - rest.len()) {
            self.certificates.push(der[..length].to_vec());
            return Ok(());
        }
        reject_unusable_format(&der)?;
        let key = PrivateKeyDer::try_from(der).map_err(|_| unreadable())?;
        if !self.keys.contains(&key) {
            self.keys.push(key);
        }
        Ok(())
    }
}

/// Fails with a specific remedy for containers, encrypted keys and Java keystores.
fn reject_unusable_format(der: &[u8]) -> std::result::Result<(), Notice> {
    // The two numbers that follow `PKCS_OID`: a PKCS standard, and an identifier within that standard.
    let pkcs_numbers =
        der.windows(PKCS_OID.len() + 2).take(PKCS_OID_OFFSET_MAX).find_map(|window| window.strip_prefix(PKCS_OID));
    match pkcs_numbers {
        // A PKCS#12 file wraps its contents in the PKCS#7 type "data".
        Some([7, 1]) => return Err(container("PKCS#12", "openssl pkcs12 -in FILE -nodes -out server.pem")),
        // The PKCS#7 type "signed data" holds a certificate chain.
        Some([7, 2]) => return Err(container("PKCS#7", "openssl pkcs7 -print_certs -in FILE -out chain.pem")),
        // PKCS#5 and PKCS#12 identifiers name the ciphers of encrypted keys.
        Some([5 | 12, _]) => return Err(encrypted()),
        _ => {}
    }
    if der.starts_with(JAVA_KEYSTORE_MAGIC) {
        return Err(keystore());
    }
    Ok(())
}

fn encrypted() -> Notice {
    let command = "openssl pkey -in FILE -out key.pem";
    notice!("private-key-encrypted", "has an encrypted key; decrypt it with `{command}`", command)
}

fn container(format: &str, command: &str) -> Notice {
    notice!("certificate-in-container", "is a {format} file; convert it with `{command}`", format, command)
}

fn keystore() -> Notice {
    notice!("certificate-in-keystore", "is a Java keystore; export the certificate and its key as PEM")
}

fn unreadable() -> Notice {
    notice!("certificate-unreadable", "is damaged, or is not a certificate or private key in PEM or DER")
}

fn decode_lines(base64: &str) -> std::result::Result<Vec<u8>, Notice> {
    decode_base64(&String::from_iter(base64.split_whitespace())).map_err(|_| unreadable())
}
