//! The logic that all imports share: account conflicts, batching, password hashing, and the settings that imported data
//! needs.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use data_encoding::HEXLOWER;
use tokio::runtime::Handle;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::roster::RosterItem;
use vesta_engine::store::{Change, Credentials};
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_modules::stored::{self, NodeSnapshot};
use vesta_storage::SqlStore;
use vesta_storage::administration::values::AccountValue;
use vesta_storage::import::{Row, UNFINISHED_IMPORT_KEY};
use vesta_xmpp::sasl::{Hash, scram};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, Secret, StanzaType, ns};

use crate::ItemKind;
use crate::duplicates::RecentRows;
use crate::inherited_names::InheritedNames;
use crate::locks::LockEnds;
use crate::rename::{RenameMap, Renames};
use crate::writer::{Batch, BatchWriter};
use crate::xml::{self, SkipReason};
use crate::{Report, Result};

const BATCH_ROWS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: usize = 8 << 20;
/// The number of passwords that are hashed in one batch, on all cores.
const BATCH_PASSWORDS_MAX: usize = 256;
const DAY_MS: u64 = 24 * 3600 * 1000;
/// How many low bits of an imported message's id hold its number. The bits above them hold its `MessageCategory`.
const MESSAGE_NUMBER_BITS: u32 = 17;
const MESSAGE_NUMBER_MASK: u64 = (1 << MESSAGE_NUMBER_BITS) - 1;
/// A complete account has verifiers for SHA-1, SHA-256 and SHA-512.
const SCRAM_HASH_COUNT: usize = 3;

/// A virtual host's services, as they are configured.
#[derive(Clone, Debug)]
pub struct HostServices {
    /// The subdomains of its room services, beginning with the main one.
    pub muc_subdomains: Vec<String>,
    /// The subdomain of its pubsub service.
    pub pubsub_subdomain: String,
    /// The most members of a shared group.
    pub group_members_max: usize,
}

/// Reports the progress of an import or export.
pub trait Progress {
    /// Sets the total amount of work, in any unit.
    fn begin(&self, total: u64);
    /// Adds `amount` to the completed work.
    fn advance(&self, amount: u64);
}

struct NoProgress;

impl Progress for NoProgress {
    fn begin(&self, _total: u64) {}
    fn advance(&self, _amount: u64) {}
}

/// The options of an import.
#[derive(Clone)]
pub struct Options {
    /// Identifies the input. An interrupted import resumes if this is unchanged.
    pub source_id: String,
    /// Reads and reports, but writes nothing.
    pub dry_run: bool,
    /// Replaces existing accounts.
    pub overwrite: bool,
    /// The virtual hosts by domain.
    pub hosts: BTreeMap<String, HostServices>,
    /// The services for any virtual host that the import has to add.
    pub new_host_services: HostServices,
    /// SCRAM iterations for plaintext passwords.
    pub scram_iterations: u32,
    /// The current time.
    pub now: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AccountState {
    Exists,
    BeingRemoved,
    /// An interrupted run of this import created the account, with this creation time.
    Unfinished(Timestamp),
    /// An interrupted import from another source created the account.
    UnfinishedFromOtherSource,
    /// This import is writing the account.
    Importing,
    /// This import has reported the account as skipped.
    Skipped,
}

impl AccountState {
    /// Why this import must not write an account that is in this state. `None` if it may.
    fn skip_reason(self, overwrite: bool) -> Option<&'static str> {
        match self {
            Self::Importing | Self::Skipped => Some("duplicate entry in the input"),
            Self::BeingRemoved => Some("its removal is not complete; run the import again in a few minutes"),
            Self::Exists | Self::UnfinishedFromOtherSource if overwrite => None,
            Self::Exists => Some("already there; --overwrite replaces it"),
            Self::UnfinishedFromOtherSource => {
                Some("another import of it was interrupted; run that again, or use --overwrite")
            }
            Self::Unfinished(_) => None,
        }
    }
}

/// The list that an imported message belongs to. Each list numbers its messages separately.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageCategory {
    Archive,
    Offline,
    RoomHistory,
}

/// The channel to the writer thread, and the thread's handle.
type WriterHandle = (SyncSender<Batch>, JoinHandle<Result<BatchWriter, StoreError>>);

/// An import in progress.
pub struct Importer {
    pub(crate) options: Options,
    pub(crate) report: Report,
    pub(crate) progress: Box<dyn Progress>,
    pub(crate) runtime: Handle,
    /// `None` in a dry run for a database that does not exist yet.
    pub(crate) store: Option<Arc<SqlStore>>,
    accounts: HashMap<BareJid, AccountState>,
    ids: HashMap<BareJid, AccountId>,
    inherited_names: InheritedNames,
    /// The rename map, until [`Importer::plan_renames`] turns it into `renames`.
    pub(crate) rename_map: Option<RenameMap>,
    pub(crate) renames: Renames,
    pub(crate) lock_ends: LockEnds,
    recent_rows: RecentRows,
    batch: Batch,
    batch_bytes: usize,
    pending_passwords: Vec<(BareJid, Secret)>,
    writer_thread: Option<WriterHandle>,
    /// The run-time settings that the imported data needs, by domain and key.
    settings: BTreeMap<(String, &'static str), String>,
    room_secret_seed: Secret,
}

pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system has a random number generator");
    bytes
}

/// Starts the thread that writes batches to the database.
fn start_writer(
    runtime: &Handle,
    store: &Arc<SqlStore>,
    options: &Options,
    report: &Report,
    is_resumed: bool,
) -> Result<WriterHandle> {
    let mut writer = runtime.block_on(store.import_writer(options.source_id.clone(), options.now))?;
    // A resumed import writes rows again that the interrupted run has stored.
    if !is_resumed {
        writer.reject_duplicates();
    }
    let runtime = runtime.clone();
    let report = report.new_part();
    let batch_writer = BatchWriter { runtime, writer, report, rejected_accounts: Default::default() };
    let (sender, batches) = sync_channel(1);
    Ok((sender, std::thread::spawn(move || batch_writer.run(batches))))
}

impl Importer {
    /// Loads the existing accounts, and starts the writer thread unless this is a dry run.
    pub fn new(
        runtime: Handle,
        store: Option<Arc<SqlStore>>,
        options: Options,
        progress: Box<dyn Progress>,
        report: Report,
    ) -> Result<Self> {
        let mut accounts = HashMap::new();
        let mut writer_thread = None;
        let mut room_secret_seed = Secret::new(random_bytes::<32>());
        let mut ids = HashMap::new();
        let mut inherited_names = InheritedNames::default();
        if let Some(store) = &store {
            ids = runtime.block_on(load_ids(store))?;
            accounts = runtime.block_on(load_account_states(store, &options.source_id))?;
        }
        if let Some(store) = store.as_ref()
            && !options.dry_run
        {
            inherited_names = runtime.block_on(InheritedNames::load(store, options.now))?;
            room_secret_seed = runtime.block_on(store.deployment_secret("import", random_bytes()))?;
            let is_resumed = accounts.values().any(|state| matches!(state, AccountState::Unfinished(_)));
            writer_thread = Some(start_writer(&runtime, store, &options, &report, is_resumed)?);
        }
        Ok(Self {
            options,
            report,
            progress,
            runtime,
            store,
            accounts,
            ids,
            inherited_names,
            rename_map: None,
            renames: Renames::None,
            lock_ends: LockEnds::new(),
            recent_rows: RecentRows::default(),
            batch: Default::default(),
            batch_bytes: Default::default(),
            pending_passwords: Default::default(),
            writer_thread,
            settings: Default::default(),
            room_secret_seed,
        })
    }

    /// An importer with the same options, but without a database or any output.
    pub(crate) fn silent_copy(&self) -> Result<Self> {
        let options = Options { dry_run: true, ..self.options.clone() };
        Self::new(self.runtime.clone(), None, options, Box::new(NoProgress), Report::default())
    }

    /// Gives the input's accounts and rooms the names in `map`.
    pub fn set_rename_map(&mut self, map: RenameMap) {
        self.rename_map = Some(map);
    }

    /// Creates an account or service entity (such as a room), and returns whether this import may write its data.
    /// `kind` is its category in the report.
    pub(crate) fn create_account_or_entity(
        &mut self,
        kind: impl Into<ItemKind>,
        jid: &BareJid,
        name: &str,
        created: Timestamp,
    ) -> Result<bool> {
        let kind = kind.into();
        let state = self.accounts.get(jid).copied();
        if let Some(reason) = state.and_then(|state| state.skip_reason(self.options.overwrite)) {
            self.report.record_skipped(kind, name, reason);
            // A duplicate entry must not stop the import of the first entry with that name.
            if state != Some(AccountState::Importing) {
                self.accounts.insert(jid.clone(), AccountState::Skipped);
            }
            return Ok(false);
        }
        let replaces = matches!(state, Some(AccountState::Exists | AccountState::UnfinishedFromOtherSource));
        if replaces {
            self.report.record_changed(kind, name, "replaced the existing one");
        }
        self.report.record_imported(kind, 1);
        self.accounts.insert(jid.clone(), AccountState::Importing);
        let was_created_by_interrupted_run = matches!(state, Some(AccountState::Unfinished(_)));
        if !was_created_by_interrupted_run {
            self.add_creation_rows(kind, jid, created, replaces)?;
        }
        Ok(true)
    }

    /// Adds the rows that create an account or entity. There is no flush between them, so that a renamed account never
    /// exists without the record of its old name.
    fn add_creation_rows(&mut self, kind: ItemKind, jid: &BareJid, created: Timestamp, replaces: bool) -> Result<()> {
        self.batch.push((jid.clone(), Row::Account { created, replaces }));
        if kind == ItemKind::Accounts {
            // A replaced account keeps its id, as it keeps its grants.
            let id =
                if replaces { self.id_of(jid) } else { AccountId::from_number(u128::from_le_bytes(random_bytes())) };
            self.ids.insert(jid.clone(), id.clone());
            self.batch.push((jid.clone(), Row::Id(id)));
            if let Some(tenure) = self.inherited_names.tenure(jid.as_str()) {
                self.batch.push((jid.clone(), Row::Tenure(tenure)));
            }
        }
        self.add_changes(jid, self.renames.origin_change(jid))?;
        self.flush_if_full()
    }

    /// The permanent id of an existing, imported or remote account.
    pub(crate) fn id_of(&self, jid: &BareJid) -> AccountId {
        self.ids.get(jid).cloned().unwrap_or_else(|| AccountId::from_name(jid))
    }

    /// The time of creation that an interrupted run has given the account.
    pub(crate) fn previous_creation_time(&self, jid: &BareJid) -> Option<Timestamp> {
        if let Some(AccountState::Unfinished(created)) = self.accounts.get(jid) { Some(*created) } else { None }
    }

    /// Whether this import is writing the account's data.
    pub(crate) fn is_importing(&self, jid: &BareJid) -> bool {
        self.accounts.get(jid) == Some(&AccountState::Importing)
    }

    pub(crate) fn has_skipped_existing(&self) -> bool {
        self.accounts.values().any(|state| *state == AccountState::Skipped)
    }

    pub(crate) fn was_skipped(&self, jid: &BareJid) -> bool {
        self.accounts.get(jid) == Some(&AccountState::Skipped)
    }

    /// Whether the account existed, and was complete, before this import.
    pub(crate) fn exists(&self, jid: &BareJid) -> bool {
        self.accounts.get(jid) == Some(&AccountState::Exists)
    }

    /// Whether a domain or its services had complete accounts or entities. Valid until this import has created its
    /// first one.
    pub(crate) fn had_accounts_within(&self, domain: &str) -> bool {
        let suffix = format!(".{domain}");
        self.accounts.keys().any(|jid| self.exists(jid) && (jid.domain() == domain || jid.domain().ends_with(&suffix)))
    }

    /// Whether the account is in the database or in this import.
    pub(crate) fn is_known(&self, jid: &BareJid) -> bool {
        self.accounts.contains_key(jid)
    }

    /// A virtual host's services. Adds the host if it is not configured.
    pub(crate) fn ensure_host(&mut self, domain: &str) -> HostServices {
        if !self.options.hosts.contains_key(domain) {
            self.options.hosts.insert(domain.into(), self.options.new_host_services.clone());
            self.settings.insert((domain.into(), "host"), String::new());
        }
        self.options.hosts[domain].clone()
    }

    /// Makes sure that the host has a room service at this subdomain.
    pub(crate) fn ensure_room_service(&mut self, domain: &str, subdomain: &str) {
        let mut host = self.ensure_host(domain);
        if !host.muc_subdomains.iter().any(|known| known == subdomain) {
            host.muc_subdomains.push(subdomain.into());
            let additional_services = host.muc_subdomains[1..].join(",");
            self.settings.insert((domain.into(), "modules.muc.additional_services"), additional_services);
            self.options.hosts.insert(domain.into(), host);
        }
    }

    /// A room's secret, which is the same when the import is run again.
    pub(crate) fn room_secret(&self, room: &BareJid) -> String {
        HEXLOWER.encode(&scram::server_signature(Hash::Sha256, &self.room_secret_seed, room.as_str().as_bytes()))
    }

    /// Adds a row to the batch, unless it duplicates a recent one.
    pub(crate) fn add_row(&mut self, jid: &BareJid, mut row: Row) -> Result<()> {
        if !self.recent_rows.admit(jid, &mut row, &mut self.report) {
            return Ok(());
        }
        if let Row::Change(change) = &mut row {
            self.inherited_names.mark(change);
        }
        self.batch_bytes += match &row {
            Row::Change(Change::Log(entry)) => entry.stanza.len(),
            Row::Change(Change::DataPut { value, .. } | Change::ItemPut { value, .. }) => value.len(),
            _ => 0,
        };
        self.batch.push((jid.clone(), row));
        self.flush_if_full()
    }

    fn flush_if_full(&mut self) -> Result<()> {
        if self.batch.len() >= BATCH_ROWS_MAX || self.batch_bytes >= BATCH_BYTES_MAX { self.flush() } else { Ok(()) }
    }

    pub(crate) fn add_changes(&mut self, jid: &BareJid, changes: impl IntoIterator<Item = Change>) -> Result<()> {
        changes.into_iter().try_for_each(|change| self.add_row(jid, Row::Change(change)))
    }

    pub(crate) fn add_vcard(&mut self, account: &BareJid, card: Option<Element>) -> Result<()> {
        self.add_changes(account, card.map(|card| stored::put_element(stored::VCARD_KEY, &card)))
    }

    /// Stores an account's private XML. Returns the stored `<query/>`, or `None` if there are no elements.
    pub(crate) fn add_private_xml(&mut self, account: &BareJid, elements: Vec<Element>) -> Result<Option<Element>> {
        self.report.record_imported("private XML elements", elements.len());
        if elements.is_empty() {
            return Ok(None);
        }
        let query = Element::new(ns::PRIVATE, "query").with_children(elements);
        self.add_changes(account, [stored::put_element(stored::PRIVATE_XML_KEY, &query)])?;
        Ok(Some(query))
    }

    pub(crate) fn add_password(&mut self, account: &BareJid, password: Secret) -> Result<()> {
        self.pending_passwords.push((account.clone(), password));
        if self.pending_passwords.len() >= BATCH_PASSWORDS_MAX { self.flush() } else { Ok(()) }
    }

    pub(crate) fn add_verifiers(&mut self, account: &BareJid, credentials: Credentials) -> Result<()> {
        if credentials.verifiers.len() < SCRAM_HASH_COUNT {
            self.report.record_imported("accounts without all SCRAM verifiers", 1);
            self.settings.insert((account.domain().into(), "authentication.partial_verifiers"), "true".into());
        }
        self.add_row(account, Row::Credentials(credentials))
    }

    pub(crate) fn add_contact(&mut self, account: &BareJid, item: RosterItem) -> Result<()> {
        self.report.record_imported("contacts", item.listed.into());
        self.report.record_imported("subscription requests", item.pending_in.is_some().into());
        self.add_row(account, Row::Change(Change::RosterPut { version: 0, item }))
    }

    pub(crate) fn add_pep_nodes(
        &mut self,
        account: &BareJid,
        nodes: Vec<NodeSnapshot>,
        private: Option<&Element>,
    ) -> Result<()> {
        self.report.record_imported("PEP nodes", nodes.len());
        self.report.record_imported("PEP items", nodes.iter().map(|node| node.items.len()).sum());
        let (changes, invalid) = stored::put_pep_nodes(account, nodes, private);
        for node in invalid {
            let reason = "an unsupported option has its default";
            self.report.record_changed("PEP nodes", format_args!("{account} {node}"), reason);
        }
        self.add_changes(account, changes)
    }

    /// The id of a message that arrived at the time `at`, and has the position `number` in its list. The id depends
    /// only on the input, so a message that is imported again is not duplicated.
    pub(crate) fn message_id(&self, list: MessageCategory, at: Timestamp, number: u64) -> Result<StoredId, SkipReason> {
        // Reject future timestamps: later messages would need higher ids, and so would get the same wrong time.
        if at.0 > self.options.now.0 + DAY_MS {
            return Err("its time is in the future".into());
        }
        // Within a millisecond, each list has a range of its own for its messages' numbers.
        let counter = ((list as u64) << MESSAGE_NUMBER_BITS) | (number & MESSAGE_NUMBER_MASK);
        Ok(StoredId(StoredId::first_at_or_after(at).0 | counter).opaque())
    }

    /// Writes the remaining rows, and marks the accounts as complete.
    pub fn finish(mut self) -> Result<Report> {
        self.add_lock_ends()?;
        self.flush()?;
        if let Some(BatchWriter { writer, report, .. }) = self.join_writer()? {
            self.report.merge(report);
            self.runtime.block_on(writer.finish())?;
        }
        Ok(self.report)
    }

    /// Writes the rows that were read before an error. The accounts stay marked as unfinished.
    pub fn abort(mut self) -> Result<Report> {
        self.flush()?;
        if let Some(batch_writer) = self.join_writer()? {
            self.report.merge(batch_writer.report);
        }
        Ok(self.report)
    }

    /// Waits until the writer thread has written all batches. `None` if there is no such thread.
    fn join_writer(&mut self) -> Result<Option<BatchWriter>> {
        let Some((sender, thread)) = self.writer_thread.take() else { return Ok(None) };
        drop(sender);
        let outcome = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(Some(outcome?))
    }

    /// Saves the settings, and sends the batch with the hashed passwords to the writer thread. A dry run has no such
    /// thread, and drops the batch.
    fn flush(&mut self) -> Result<()> {
        let mut batch = std::mem::take(&mut self.batch);
        let passwords = std::mem::take(&mut self.pending_passwords);
        self.batch_bytes = 0;
        self.save_settings()?;
        let Some((sender, _)) = &self.writer_thread else { return Ok(()) };
        batch.extend(derive_credentials(&passwords, self.options.scram_iterations));
        // Sending fails only if the writer thread has stopped with an error, so join the thread to get that error.
        let has_stopped = sender.send(batch).is_err();
        if has_stopped {
            self.join_writer()?;
        }
        Ok(())
    }

    fn save_settings(&mut self) -> Result<()> {
        for ((domain, key), value) in std::mem::take(&mut self.settings) {
            if let Some(store) = self.store.as_ref()
                && !self.options.dry_run
            {
                self.runtime.block_on(store.put_setting(&domain, key, Some(&value), self.options.now.0))?;
            }
            self.report.record_setting(&domain, key, &value);
        }
        Ok(())
    }
}

/// Converts a message to an entry of `owner`'s message store, without the old server's archive id and delay.
pub(crate) fn message_entry(
    owner: &BareJid,
    id: StoredId,
    mut message: Envelope,
    peer: Option<Jid>,
    list: MessageCategory,
) -> Result<MessageEntry, SkipReason> {
    if !matches!(message.kind, StanzaType::Message(_)) {
        return Err("not a message".into());
    }
    let is_old_server = |by: &Jid| by.bare_str() == owner.as_str() || by.as_str() == owner.domain();
    message.strip_impersonations(is_old_server).map_err(|error| format!("invalid XML: {error}"))?;
    // A stanza without an address is from or to the account itself.
    let is_sent = message.from.as_ref().is_none_or(|from| from.bare_str() == owner.as_str());
    // An offline message is always a received one, so its peer is its sender.
    let other = if is_sent && list != MessageCategory::Offline { &message.to } else { &message.from };
    let peer = peer.or_else(|| other.clone()).unwrap_or_else(|| owner.clone().into());
    let stanza = xml::serialize(&message).into();
    let is_offline = list == MessageCategory::Offline;
    Ok(MessageEntry { id, peer, ingress: None, origin: None, archived: !is_offline, waiting: is_offline, stanza })
}

/// Hashes the passwords on all cores, and returns a row of credentials for each.
fn derive_credentials(passwords: &[(BareJid, Secret)], iterations: u32) -> Batch {
    let row = |(account, password): &(BareJid, Secret)| {
        let salts = [(); SCRAM_HASH_COUNT].map(|()| random_bytes::<16>().into());
        (account.clone(), Row::Credentials(Credentials::from_existing_password(password, salts, iterations)))
    };
    let cores: usize = std::thread::available_parallelism().map_or(1, Into::into);
    let chunk_size = passwords.len().div_ceil(cores).max(1);
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for chunk in passwords.chunks(chunk_size) {
            threads.push(scope.spawn(move || Vec::from_iter(chunk.iter().map(row))));
        }
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

async fn load_ids(store: &SqlStore) -> Result<HashMap<BareJid, AccountId>, StoreError> {
    let mut ids = HashMap::new();
    let mut after = String::new();
    loop {
        let page = store.account_ids_after(&after).await?;
        let Some((last, _)) = page.last() else { return Ok(ids) };
        after = last.to_string();
        ids.extend(page);
    }
}

/// The state of each account in the database. Until an import finishes, its accounts hold its source id under
/// `UNFINISHED_IMPORT_KEY`.
async fn load_account_states(store: &SqlStore, source: &str) -> Result<HashMap<BareJid, AccountState>, StoreError> {
    let mut accounts = HashMap::new();
    let mut after = String::new();
    loop {
        let rows = store.all_account_values_after(UNFINISHED_IMPORT_KEY, &after).await?;
        if rows.is_empty() {
            break;
        }
        for AccountValue { account, created_at, value } in rows {
            after = account;
            let state = if value.is_empty() {
                AccountState::Exists
            } else if value == source.as_bytes() {
                AccountState::Unfinished(Timestamp(created_at))
            } else {
                AccountState::UnfinishedFromOtherSource
            };
            let jid =
                BareJid::from_prepared(&after).map_err(|error| StoreError::Broken(format!("{after}: {error}")))?;
            accounts.insert(jid, state);
        }
    }
    for account in store.pending_removals(None, u32::MAX).await? {
        accounts.insert(account, AccountState::BeingRemoved);
    }
    Ok(accounts)
}
