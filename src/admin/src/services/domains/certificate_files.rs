//! Finds the certificates and private keys in uploaded files. No error quotes a file, because errors go into the audit log.

use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use vesta_xmpp::sasl::decode_base64;
use x509_parser::parse_x509_certificate;

use crate::error::Result;

const PEM_BEGIN: &str = "-----BEGIN ";
/// The encoded object identifier 1.2.840.113549.1, which the number of a PKCS standard follows.
const PKCS_OID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";

const ENCRYPTED: &str = "has an encrypted key; decrypt it with `openssl pkey -in FILE -out key.pem`";
const PKCS12: &str = "is a PKCS#12 file; convert it with `openssl pkcs12 -in FILE -nodes -out server.pem`";
const PKCS7: &str = "is a PKCS#7 file; convert it with `openssl pkcs7 -print_certs -in FILE -out chain.pem`";
const KEYSTORE: &str = "is a Java keystore; export the certificate and its key as PEM";
const REQUEST: &str = "is a signing request; upload the certificate that the CA has issued for it";
const UNREADABLE: &str = "is damaged, or is not a certificate or private key in PEM or DER";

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
        bytes
            .and_then(|bytes| self.add_bytes(bytes))
            .map_err(|problem| invalid!("?", "{field} {problem}", field, problem))
    }

    fn add_bytes(&mut self, bytes: Vec<u8>) -> std::result::Result<(), &'static str> {
        // PEM is ASCII, so dropping the zero bytes decodes the UTF-16 that PowerShell writes.
        let text = String::from_utf8_lossy(&bytes).replace('\0', "");
        if !text.contains(PEM_BEGIN) {
            return if bytes.is_empty() { Ok(()) } else { self.add_der(bytes) };
        }
        let mut outcome = Err(if text.contains("CERTIFICATE REQUEST-----") { REQUEST } else { UNREADABLE });
        for section in text.split(PEM_BEGIN).skip(1) {
            let (label, rest) = section.split_once("-----").ok_or(UNREADABLE)?;
            let (body, _) = rest.split_once("-----END ").ok_or(UNREADABLE)?;
            if body.contains("Proc-Type:") {
                return Err(ENCRYPTED);
            }
            if ["CERTIFICATE", "PRIVATE KEY", "PKCS7"].iter().any(|kind| label.ends_with(kind)) {
                self.add_der(decode_lines(body)?)?;
                outcome = Ok(());
            }
        }
        outcome
    }

    fn add_der(&mut self, der: Vec<u8>) -> std::result::Result<(), &'static str> {
        // OpenSSL's TRUSTED CERTIFICATE has trust settings after the certificate.
        if let Ok(length) = parse_x509_certificate(&der).map(|(rest, _)| der.len() - rest.len()) {
            self.certificates.push(der[..length].to_vec());
            return Ok(());
        }
        match der.windows(PKCS_OID.len() + 2).take(20).find_map(|window| window.strip_prefix(PKCS_OID)) {
            Some([7, 1]) => return Err(PKCS12),
            Some([7, 2]) => return Err(PKCS7),
            Some([5 | 12, _]) => return Err(ENCRYPTED),
            _ if der.starts_with(b"\xfe\xed\xfe\xed") => return Err(KEYSTORE),
            _ => {}
        }
        let key = PrivateKeyDer::try_from(der).map_err(|_| UNREADABLE)?;
        if !self.keys.contains(&key) {
            self.keys.push(key);
        }
        Ok(())
    }
}

fn decode_lines(base64: &str) -> std::result::Result<Vec<u8>, &'static str> {
    decode_base64(&String::from_iter(base64.split_whitespace())).map_err(|_| UNREADABLE)
}
