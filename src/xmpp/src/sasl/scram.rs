//! The key derivation and signatures of SCRAM (RFC 5802 §3), as pure functions on aws-lc-rs.
//!
//! ```text
//! SaltedPassword = Hi(password, salt, i)                ClientSignature = HMAC(StoredKey, AuthMessage)
//! ClientKey      = HMAC(SaltedPassword, "Client Key")   ClientProof     = ClientKey XOR ClientSignature
//! StoredKey      = H(ClientKey)                         ServerSignature = HMAC(ServerKey, AuthMessage)
//! ServerKey      = HMAC(SaltedPassword, "Server Key")
//! ```
//!
//! [`super::server`] and [`super::client`] handle the messages. [`salted_password`] is deliberately slow
//! (milliseconds), so a server runs it off its async threads, and only when a password is set or arrives through PLAIN.

use std::num::NonZeroU32;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2};

use super::Hash;
use crate::Secret;

/// The keys that a server stores for a password, along with the salt and iteration count. Neither key lets its holder
/// log in.
#[derive(Clone, Debug)]
pub struct Keys {
    /// StoredKey: verifies the client's proof.
    pub stored_key: Secret,
    /// ServerKey: proves to the client that the server knows the password.
    pub server_key: Secret,
}

impl Keys {
    /// Derives both keys from a password that [`super::prepare_password`] has prepared.
    ///
    /// The caller supplies `salt`, which must be random and at least 16 bytes. `iterations` should be 10,000 or more (0
    /// counts as 1).
    pub fn derive(hash: Hash, password: &Secret, salt: &[u8], iterations: u32) -> Self {
        Self::from_salted_password(hash, &salted_password(hash, password, salt, iterations))
    }

    /// Derives both keys from SaltedPassword.
    pub fn from_salted_password(hash: Hash, salted_password: &Secret) -> Self {
        let client_key = client_key(hash, salted_password);
        Self {
            stored_key: Secret::new(digest::digest(hash.digest(), client_key.expose()).as_ref()),
            server_key: Secret::new(sign(hash, salted_password.expose(), b"Server Key").as_ref()),
        }
    }

    /// Verifies ClientProof in constant time, and returns ServerSignature if it is valid.
    pub fn verify_proof(&self, hash: Hash, auth_message: &[u8], proof: &Secret) -> Option<Vec<u8>> {
        let client_signature = sign(hash, self.stored_key.expose(), auth_message);
        let client_key = xor(proof.expose(), client_signature.as_ref());
        let stored_key = digest::digest(hash.digest(), client_key.expose());
        let is_valid = self.stored_key.matches(stored_key.as_ref()) && proof.expose().len() == hash.output_len();
        let server_signature = server_signature(hash, &self.server_key, auth_message);
        is_valid.then_some(server_signature)
    }

    /// Verifies a prepared password that arrived through PLAIN.
    pub fn verify_password(&self, hash: Hash, password: &Secret, salt: &[u8], iterations: u32) -> bool {
        let derived = Self::derive(hash, password, salt, iterations);
        self.stored_key.matches(derived.stored_key.expose())
    }
}

/// SaltedPassword and its derivation parameters. A client may cache it to skip PBKDF2 at its next login (RFC
/// 5802 §5.1).
#[derive(Clone, Debug)]
pub struct SaltedPassword {
    /// The mechanism's hash function.
    pub hash: Hash,
    /// The server's salt for the account.
    pub salt: Vec<u8>,
    /// The server's iteration count.
    pub iterations: u32,
    /// The derived SaltedPassword.
    pub password: Secret,
}

impl SaltedPassword {
    /// Derives SaltedPassword from a prepared password with [`salted_password`].
    pub fn derive(hash: Hash, password: &Secret, salt: Vec<u8>, iterations: u32) -> Self {
        let password = salted_password(hash, password, &salt, iterations);
        Self { hash, salt, iterations, password }
    }

    /// Whether the salted password was derived with exactly these parameters.
    pub fn is_for(&self, hash: Hash, salt: &[u8], iterations: u32) -> bool {
        (self.hash, &*self.salt, self.iterations) == (hash, salt, iterations)
    }
}

/// SaltedPassword: PBKDF2 with HMAC over `iterations` rounds (0 counts as 1).
pub fn salted_password(hash: Hash, password: &Secret, salt: &[u8], iterations: u32) -> Secret {
    let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; hash.output_len()];
    pbkdf2::derive(hash.pbkdf2(), rounds, salt, password.expose(), &mut salted);
    Secret::new(salted)
}

/// ClientProof, by which a client shows that it knows the password.
pub fn client_proof(hash: Hash, salted_password: &Secret, auth_message: &[u8]) -> Vec<u8> {
    let client_key = client_key(hash, salted_password);
    let stored_key = digest::digest(hash.digest(), client_key.expose());
    let client_signature = sign(hash, stored_key.as_ref(), auth_message);
    xor(client_key.expose(), client_signature.as_ref()).expose().to_vec()
}

/// ServerSignature, by which a server shows that it knows the verifiers.
pub fn server_signature(hash: Hash, server_key: &Secret, auth_message: &[u8]) -> Vec<u8> {
    sign(hash, server_key.expose(), auth_message).as_ref().to_vec()
}

/// Whether the server's signature is the one expected, in constant time.
pub fn verify_server_signature(hash: Hash, salted_password: &Secret, auth_message: &[u8], signature: &[u8]) -> bool {
    let keys = Keys::from_salted_password(hash, salted_password);
    let expected = server_signature(hash, &keys.server_key, auth_message);
    constant_time::verify_slices_are_equal(&expected, signature).is_ok()
}

fn client_key(hash: Hash, salted_password: &Secret) -> Secret {
    Secret::new(sign(hash, salted_password.expose(), b"Client Key").as_ref())
}

fn sign(hash: Hash, key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hash.hmac(), key), message)
}

/// XORs up to the length of the shorter input. The caller rejects a proof of the wrong length.
fn xor(left: &[u8], right: &[u8]) -> Secret {
    Secret::new(left.iter().zip(right).map(|(left, right)| left ^ right).collect::<Vec<u8>>())
}

impl Hash {
    /// The length in bytes of the hash function's output, and so of each key and proof.
    pub fn output_len(self) -> usize {
        self.digest().output_len()
    }

    /// The hash of `bytes`.
    pub fn compute_digest(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.digest(), bytes).as_ref().to_vec()
    }

    fn digest(self) -> &'static digest::Algorithm {
        match self {
            // RFC 5802 asks for SHA-1 inside HMAC only, where it has no known weakness.
            Hash::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha512 => &digest::SHA512,
        }
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Hash::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Hash::Sha256 => hmac::HMAC_SHA256,
            Hash::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Hash::Sha1 => pbkdf2::PBKDF2_HMAC_SHA1,
            Hash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Hash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }
}

/// The former name of [`SaltedPassword`].
#[deprecated(note = "renamed to `SaltedPassword`")]
pub type Salted = SaltedPassword;

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    struct TestVector {
        hash: Hash,
        salt: &'static str,
        auth_message: &'static str,
        proof: &'static str,
        signature: &'static str,
    }

    /// User "user", password "pencil", 4096 iterations: RFC 5802 §5 and RFC 7677 §3.
    const TEST_VECTORS: [TestVector; 2] = [
        TestVector {
            hash: Hash::Sha1,
            salt: "QSXCR+Q6sek8bf92",
            auth_message: "n=user,r=fyko+d2lbbFgONRv9qkxdawL,\
                           r=fyko+d2lbbFgONRv9qkxdawL3rfcNHYJY1ZVvWVs7j,s=QSXCR+Q6sek8bf92,i=4096,\
                           c=biws,r=fyko+d2lbbFgONRv9qkxdawL3rfcNHYJY1ZVvWVs7j",
            proof: "v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=",
            signature: "rmF9pqV8S7suAoZWja4dJRkFsKQ=",
        },
        TestVector {
            hash: Hash::Sha256,
            salt: "W22ZaJ0SNY7soEsUEjb6gQ==",
            auth_message: "n=user,r=rOprNGfwEbeRWgbNEkqO,\
                           r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,\
                           c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
            proof: "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            signature: "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        },
    ];

    fn from_base64(text: &str) -> Vec<u8> {
        STANDARD.decode(text).expect("base64")
    }

    #[test]
    fn scram_matches_the_rfc_5802_and_7677_test_vectors() {
        for vector in TEST_VECTORS {
            let salted = salted_password(vector.hash, &Secret::from("pencil"), &from_base64(vector.salt), 4096);
            let keys = Keys::from_salted_password(vector.hash, &salted);
            let message = vector.auth_message.as_bytes();
            let proof = client_proof(vector.hash, &salted, message);
            assert_eq!(STANDARD.encode(&proof), vector.proof);
            let signature = keys.verify_proof(vector.hash, message, &Secret::new(proof)).expect("right proof");
            assert_eq!(STANDARD.encode(&signature), vector.signature);
            assert!(verify_server_signature(vector.hash, &salted, message, &signature));
        }
    }

    #[test]
    fn a_wrong_short_or_long_proof_is_refused() {
        for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
            let salted = salted_password(hash, &Secret::from("secret"), b"salt", 1);
            let keys = Keys::from_salted_password(hash, &salted);
            let valid_proof = client_proof(hash, &salted, b"message");
            assert!(keys.verify_proof(hash, b"message", &Secret::new(valid_proof.clone())).is_some());
            assert!(keys.verify_proof(hash, b"another", &Secret::new(valid_proof.clone())).is_none());
            assert!(keys.verify_proof(hash, b"message", &Secret::new(&valid_proof[1..])).is_none());
            assert!(keys.verify_proof(hash, b"message", &Secret::new([&valid_proof[..], b"x"].concat())).is_none());
            assert!(keys.verify_proof(hash, b"message", &Secret::default()).is_none());
        }
    }

    #[test]
    fn a_password_is_verified_against_its_keys() {
        let keys = Keys::derive(Hash::Sha512, &Secret::from("pencil"), b"salt", 10);
        assert!(keys.verify_password(Hash::Sha512, &Secret::from("pencil"), b"salt", 10));
        assert!(!keys.verify_password(Hash::Sha512, &Secret::from("pen"), b"salt", 10));
        assert!(!keys.verify_password(Hash::Sha512, &Secret::from("pencil"), b"salt", 11));
    }
}
