//! Encrypts secrets with the secret key, and that key with a recovery key. Both use AES-256-GCM with a random
//! nonce.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use sha2::{Digest as _, Sha256};
use stint_core::{Ciphertext, SecretId, StoredSecret, WrappedKey};
use stint_tls::Keyring;
use zeroize::Zeroizing;

use crate::error::Error;

const KEY_BYTES: usize = 32;

/// The prefix that lets people and secret scanners recognize a recovery key.
const RECOVERY_PREFIX: &str = "stint-recovery-";

/// The associated data of a wrapped key. That of a value starts with `secret`.
const WRAPPING: &str = "key";

/// The associated data of the keyring in a backup.
const AUTHORITY: &str = "authority";

/// A hash that identifies a key without revealing it.
pub(crate) type KeyId = [u8; 16];

/// A symmetric key, which is erased when it is dropped.
#[derive(Clone)]
pub(crate) struct Key(Zeroizing<[u8; KEY_BYTES]>);

impl Key {
    pub(crate) fn generate() -> Result<Self, Error> {
        Ok(Self(Zeroizing::new(random()?)))
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Zeroizing::new).map(Self)
    }

    pub(crate) fn from_hex(text: &str) -> Option<Self> {
        let mut bytes = Zeroizing::new([0; KEY_BYTES]);
        hex::decode_to_slice(text, &mut *bytes).ok()?;
        Some(Self(bytes))
    }

    pub(crate) fn reveal(&self) -> &[u8] {
        self.0.as_slice()
    }

    pub(crate) fn to_hex(&self) -> Zeroizing<String> {
        Zeroizing::new(hex::encode(self.reveal()))
    }

    pub(crate) fn id(&self) -> KeyId {
        let hash = Sha256::new_with_prefix("stint key id").chain_update(self.reveal()).finalize();
        *hash.first_chunk().expect("a 32-byte hash has 16 bytes")
    }

    /// Encrypts a value. The result decrypts only under the same name and team.
    pub(crate) fn encrypt(&self, id: &SecretId, value: &[u8]) -> Result<Ciphertext, Error> {
        self.seal(&format!("secret {id}"), value)
    }

    pub(crate) fn decrypt(&self, secret: &StoredSecret) -> Result<Zeroizing<Vec<u8>>, Error> {
        let id = &secret.id;
        self.open(&format!("secret {id}"), &secret.value).ok_or_else(|| {
            Error::SecretUnreadable(format!("secret {id}: the value is damaged; set it again"))
        })
    }

    pub(crate) fn encrypt_keyring(&self, keyring: &Keyring) -> Result<Ciphertext, Error> {
        self.seal(AUTHORITY, &Zeroizing::new(keyring.reveal()))
    }

    pub(crate) fn decrypt_keyring(&self, sealed: &Ciphertext) -> Option<Keyring> {
        Keyring::decode(&self.open(AUTHORITY, sealed)?)
    }

    fn seal(&self, context: &str, plain: &[u8]) -> Result<Ciphertext, Error> {
        let nonce: [u8; NONCE_LEN] = random()?;
        let mut body = plain.to_vec();
        let tag = self
            .cipher()
            .seal_in_place_separate_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(context),
                &mut body,
            )
            .expect("a secret is far below the limit of AES-GCM");
        Ok(Ciphertext([nonce.as_slice(), body.as_slice(), tag.as_ref()].concat()))
    }

    fn open(&self, context: &str, sealed: &Ciphertext) -> Option<Zeroizing<Vec<u8>>> {
        let (nonce, body) = sealed.0.split_first_chunk()?;
        let (nonce, mut body) =
            (Nonce::assume_unique_for_key(*nonce), Zeroizing::new(body.to_vec()));
        let length = self.cipher().open_in_place(nonce, Aad::from(context), &mut body).ok()?.len();
        body.truncate(length);
        Some(body)
    }

    fn cipher(&self) -> LessSafeKey {
        let key = UnboundKey::new(&AES_256_GCM, self.reveal());
        LessSafeKey::new(key.expect("the key has the length that AES-256 needs"))
    }
}

/// The key that unlocks the secrets and the authority in a backup. Only an administrator keeps it.
#[derive(derive_more::Debug)]
#[debug("RecoveryKey")]
pub struct RecoveryKey(Key);

impl RecoveryKey {
    /// Creates a random key.
    pub fn generate() -> Result<Self, Error> {
        Key::generate().map(Self)
    }

    /// Parses the result of [`Self::reveal`], or derives a key from random text that an operator has made. Surrounding
    /// whitespace is ignored.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(digits) = text.strip_prefix(RECOVERY_PREFIX) {
            return Key::from_hex(digits).map(Self);
        }
        let is_valid = text.len() >= KEY_BYTES
            && text.bytes().all(|byte| byte.is_ascii_graphic())
            && !text.contains(RECOVERY_PREFIX);
        let hash = Sha256::new_with_prefix(RECOVERY_PREFIX).chain_update(text).finalize();
        is_valid.then(|| Self(Key(Zeroizing::new(hash.into()))))
    }

    /// Returns the key as text.
    pub fn reveal(&self) -> String {
        format!("{RECOVERY_PREFIX}{}", *self.0.to_hex())
    }

    /// Returns a hash that identifies the key, and is not secret.
    pub fn id(&self) -> [u8; 16] {
        self.0.id()
    }

    pub(crate) fn wrap(&self, key: &Key) -> Result<WrappedKey, Error> {
        Ok(WrappedKey { recovery_id: self.id(), ciphertext: self.0.seal(WRAPPING, key.reveal())? })
    }

    pub(crate) fn unwrap_key(&self, wrapped: &WrappedKey) -> Option<Key> {
        Key::from_bytes(&self.0.open(WRAPPING, &wrapped.ciphertext)?)
    }
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| Error::Unavailable(format!("cannot generate random bytes: {error}")))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use stint_core::Timestamp;

    use super::*;

    #[test]
    fn a_value_decrypts_only_with_its_key_and_its_name() {
        let id = |team: Option<&str>| SecretId { team: team.map(Into::into), name: "db".into() };
        let key = Key::generate().unwrap();
        let value = key.encrypt(&id(Some("data")), b"made-up").unwrap();
        assert_ne!(key.encrypt(&id(Some("data")), b"made-up").unwrap(), value, "a new nonce");
        let (updated_at, updated_by) = (Timestamp::from_ms(0), String::new());
        let secret = StoredSecret { id: id(Some("data")), value, updated_at, updated_by };
        assert_eq!(*key.decrypt(&secret).unwrap(), b"made-up");
        assert!(Key::generate().unwrap().decrypt(&secret).is_err());
        assert!(key.decrypt(&StoredSecret { id: id(None), ..secret }).is_err());
    }

    #[test]
    fn only_its_recovery_key_unwraps_a_key() {
        let (key, recovery) = (Key::generate().unwrap(), RecoveryKey::generate().unwrap());
        let wrapped = recovery.wrap(&key).unwrap();
        let parsed = RecoveryKey::parse(&format!("{}\r\n", recovery.reveal())).unwrap();
        assert_eq!(parsed.unwrap_key(&wrapped).unwrap().id(), key.id());
        assert!(RecoveryKey::generate().unwrap().unwrap_key(&wrapped).is_none());
    }
}
