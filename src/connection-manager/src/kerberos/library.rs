//! Safe wrappers of MIT Kerberos's GSS-API (RFC 2744). The library is loaded at its first use, so Vesta builds and runs
//! without it.

#![allow(unsafe_code, reason = "calls a C library; the `libgssapi` crate would link it at build time")]

use std::ffi::{CString, c_char, c_int, c_void};
use std::marker::PhantomData;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::LazyLock;

const LIBRARY_NAME: &str = "libgssapi_krb5.so.2";
/// 1.2.840.113554.1.2.2. RFC 4752 allows no other mechanism, such as SPNEGO.
const KERBEROS_OID: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// 1.2.840.113554.1.2.2.1, the name type of a literal principal. Unlike a host-based name, it causes no DNS query.
const PRINCIPAL_NAME_OID: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
const GSS_S_COMPLETE: u32 = 0;
const GSS_S_FAILURE: u32 = 13 << 16;
const GSS_C_INDEFINITE: u32 = u32::MAX;
const GSS_C_ACCEPT: c_int = 2;
const GSS_C_GSS_CODE: c_int = 1;
const GSS_C_MECH_CODE: c_int = 2;

/// A name, credential or context that the library has allocated, or null.
type Handle = *mut c_void;
/// An optional argument, for which Vesta passes null.
type Unused = *const c_void;

/// A length and a borrowed array: the layout of input buffers, OIDs, OID sets and credential stores.
#[repr(C)]
struct Array<'a, Length, T>(Length, *const T, PhantomData<&'a T>);
type Input<'a> = Array<'a, usize, u8>;
type Oid<'a> = Array<'a, u32, u8>;

fn array<Length: TryFrom<usize> + Default, T>(items: &[T]) -> Array<'_, Length, T> {
    Array(items.len().try_into().unwrap_or_default(), items.as_ptr(), PhantomData)
}

/// A buffer that only the library fills.
#[repr(C)]
struct Output {
    length: usize,
    bytes: *mut u8,
}

impl Output {
    const EMPTY: Self = Self { length: 0, bytes: null_mut() };

    /// Copies and releases the buffer.
    fn into_vec(mut self, api: &Api) -> Vec<u8> {
        if self.bytes.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has allocated `length` bytes, and `self` is consumed.
        unsafe {
            let copy = std::slice::from_raw_parts(self.bytes, self.length).to_vec();
            (api.gss_release_buffer)(&mut 0, &mut self);
            copy
        }
    }
}

/// Declares the library's functions. Each takes the minor status first, and returns the major status.
macro_rules! functions {
    ($($name:ident($($argument:ident: $type:ty),*);)*) => {
        #[derive(Debug)]
        struct Api {
            $($name: unsafe extern "C" fn(minor: &mut u32, $($argument: $type),*) -> u32,)*
            _library: libloading::Library,
        }

        fn load() -> Result<Api, libloading::Error> {
            // SAFETY: the signatures are those of gssapi.h and gssapi_ext.h, and the pointers are stored with their
            // library.
            unsafe {
                let library = libloading::Library::new(LIBRARY_NAME)?;
                Ok(Api { $($name: *library.get(stringify!($name))?,)* _library: library })
            }
        }
    };
}

functions! {
    gss_import_name(text: &Input, kind: &Oid, name: &mut Handle);
    gss_display_name(name: Handle, text: &mut Output, kind: Unused);
    gss_acquire_cred_from(
        name: Handle, lifetime: u32, mechanisms: &Array<usize, Oid>, usage: c_int, store: &Array<u32, [*const c_char; 2]>,
        credential: &mut Handle, actual_mechanisms: Unused, actual_lifetime: Unused
    );
    gss_accept_sec_context(
        context: &mut Handle, credential: Handle, token: &Input, bindings: Unused, client: &mut Handle, mechanism: Unused,
        reply: &mut Output, flags: Unused, lifetime: Unused, delegated: Unused
    );
    gss_wrap(context: Handle, encrypt: c_int, quality: u32, message: &Input, encrypted: Unused, token: &mut Output);
    gss_unwrap(context: Handle, token: &Input, message: &mut Output, encrypted: Unused, quality: Unused);
    gss_display_status(status: u32, kind: c_int, mechanism: Unused, position: &mut u32, text: &mut Output);
    gss_release_buffer(buffer: &mut Output);
    gss_release_name(name: &mut Handle);
    gss_release_cred(credential: &mut Handle);
    gss_delete_sec_context(context: &mut Handle, token: Unused);
}

impl Api {
    fn get() -> Result<&'static Self, String> {
        static API: LazyLock<Result<Api, libloading::Error>> = LazyLock::new(load);
        API.as_ref().map_err(|error| {
            let cause = std::error::Error::source(error).unwrap_or(error);
            format!("cannot load {LIBRARY_NAME}: {cause}; install the package libgssapi-krb5-2 or krb5-libs")
        })
    }

    /// Runs a library function, which returns a major status (generic GSS-API) and sets a minor one (specific to
    /// Kerberos). An error is described at once, because the library keeps the details per thread.
    fn call(&self, function: impl FnOnce(&mut u32) -> u32) -> Result<(), String> {
        let mut minor = 0;
        match function(&mut minor) {
            GSS_S_COMPLETE => Ok(()),
            major if minor == 0 => Err(self.describe(major, GSS_C_GSS_CODE)),
            GSS_S_FAILURE => Err(self.describe(minor, GSS_C_MECH_CODE)),
            major => {
                Err(format!("{} ({})", self.describe(major, GSS_C_GSS_CODE), self.describe(minor, GSS_C_MECH_CODE)))
            }
        }
    }

    /// Runs a function that fills a buffer, which it may also do when it fails.
    fn call_for_bytes(&self, function: impl FnOnce(&mut u32, &mut Output) -> u32) -> Result<Vec<u8>, String> {
        let mut output = Output::EMPTY;
        let result = self.call(|minor| function(minor, &mut output));
        // The buffer must be released even if the call has failed.
        let bytes = output.into_vec(self);
        result?;
        Ok(bytes)
    }

    /// The library's text for a status. `kind` says whether the status is a major or a minor one.
    fn describe(&self, status: u32, kind: c_int) -> String {
        let mut text = Output::EMPTY;
        // SAFETY: the function accepts any status.
        match unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &mut text) } {
            GSS_S_COMPLETE => String::from_utf8_lossy(&text.into_vec(self)).into_owned(),
            _ => format!("GSS-API status {status:#x}"),
        }
    }
}

/// A principal's name in the library's internal form.
struct Name {
    api: &'static Api,
    handle: Handle,
}

impl Drop for Name {
    fn drop(&mut self) {
        // SAFETY: the handle is owned or null.
        unsafe { (self.api.gss_release_name)(&mut 0, &mut self.handle) };
    }
}

/// The server's keys.
pub(super) struct Credential {
    api: &'static Api,
    handle: Handle,
}

/// A verified ticket.
pub(super) struct Accepted {
    pub(super) context: Context,
    /// The client's principal.
    pub(super) principal: String,
    /// The server's proof. Empty unless the client asks for mutual authentication.
    pub(super) reply: Vec<u8>,
}

impl Credential {
    /// Opens the keys of one principal, or of all in the keytab.
    pub(super) fn acquire(principal: Option<&str>, keytab: &Path, replay_cache: &Path) -> Result<Self, String> {
        let api = Api::get()?;
        let mut name = Name { api, handle: null_mut() };
        if let Some(principal) = principal {
            // SAFETY: the library copies the borrowed arguments.
            api.call(|minor| unsafe {
                (api.gss_import_name)(minor, &array(principal.as_bytes()), &array(PRINCIPAL_NAME_OID), &mut name.handle)
            })?;
        }
        let keytab = typed_path("FILE:", keytab)?;
        let replay_cache = typed_path("file2:", replay_cache)?;
        let store = [[c"keytab".as_ptr(), keytab.as_ptr()], [c"rcache".as_ptr(), replay_cache.as_ptr()]];
        let mut credential = Self { api, handle: null_mut() };
        // SAFETY: the name is valid or null, and the store's strings outlive the call.
        api.call(|minor| unsafe {
            (api.gss_acquire_cred_from)(
                minor,
                name.handle,
                GSS_C_INDEFINITE,
                &array(&[array(KERBEROS_OID)]),
                GSS_C_ACCEPT,
                &array(&store),
                &mut credential.handle,
                null(),
                null(),
            )
        })?;
        Ok(credential)
    }

    /// Verifies a client's first token. Kerberos needs only that one, so a request for another is an error.
    pub(super) fn accept(&self, token: &[u8]) -> Result<Accepted, String> {
        // The library would take an empty token for the start of SPNEGO.
        if token.is_empty() {
            return Err("the client sent no ticket".into());
        }
        let api = self.api;
        let mut context = Context { api, handle: null_mut() };
        let mut client = Name { api, handle: null_mut() };
        // SAFETY: the credential is valid, and the new handles have owners that release them.
        let reply = api.call_for_bytes(|minor, reply| unsafe {
            (api.gss_accept_sec_context)(
                minor,
                &mut context.handle,
                self.handle,
                &array(token),
                null(),
                &mut client.handle,
                null(),
                reply,
                null(),
                null(),
                null(),
            )
        });
        // The library sets no error code for a ticket that it cannot parse, and so describes the failure as "Success".
        let reply = reply.map_err(|error| if error == "Success" { "the ticket is malformed".into() } else { error })?;
        // SAFETY: the successful call has set the name.
        let principal =
            api.call_for_bytes(|minor, text| unsafe { (api.gss_display_name)(minor, client.handle, text, null()) })?;
        let principal = String::from_utf8(principal).map_err(|_| "the client's principal is not UTF-8")?;
        Ok(Accepted { context, principal, reply })
    }
}

impl Drop for Credential {
    fn drop(&mut self) {
        // SAFETY: the handle is owned or null. Contexts do not refer to their credential.
        unsafe { (self.api.gss_release_cred)(&mut 0, &mut self.handle) };
    }
}

/// A path with the prefix by which the library selects the file's format.
fn typed_path(prefix: &str, path: &Path) -> Result<CString, String> {
    CString::new([prefix.as_bytes(), path.as_os_str().as_bytes()].concat())
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// The session key that the server shares with one client.
#[derive(Debug)]
pub(super) struct Context {
    api: &'static Api,
    handle: Handle,
}

// SAFETY: any thread may use a context, one at a time.
unsafe impl Send for Context {}
// SAFETY: every use of the handle takes `&mut self`.
unsafe impl Sync for Context {}

impl Context {
    /// Signs a message, without encrypting it.
    pub(super) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        let no_encryption = 0;
        let default_quality = 0;
        // SAFETY: the context is established.
        self.api.call_for_bytes(|minor, token| unsafe {
            (self.api.gss_wrap)(minor, self.handle, no_encryption, default_quality, &array(message), null(), token)
        })
    }

    /// Verifies a client's token, and returns its message.
    pub(super) fn unwrap_token(&mut self, token: &[u8]) -> Result<Vec<u8>, String> {
        // The library rearranges the token in place, so it gets a writable copy.
        let mut copy = token.to_vec();
        let token = Array(copy.len(), copy.as_mut_ptr().cast_const(), PhantomData);
        // SAFETY: the context is established, and the copy outlives the call.
        self.api.call_for_bytes(|minor, message| unsafe {
            (self.api.gss_unwrap)(minor, self.handle, &token, message, null(), null())
        })
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: the handle is owned or null.
        unsafe { (self.api.gss_delete_sec_context)(&mut 0, &mut self.handle, null()) };
    }
}
