//! Derives each simulated phone's contacts and rooms from its index, and holds the counters that one process's phones
//! share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Args;
use vesta_xmpp::Jid;
use vesta_xmpp::sasl::Mechanism;

use super::stanzas::wall_clock_us;
use crate::account::Account;
use crate::error::Error;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::RunResults;

const ROOM_SIZE: usize = 20;
const ROOMS_PER_USER: usize = 3;
/// The server counts as done when no stanza has arrived for this long.
const QUIESCENCE_PERIOD: Duration = Duration::from_millis(750);

/// The size of the population. All commands must get the same values as `populate`.
#[derive(Clone, Debug, Args)]
pub struct PopulationArguments {
    /// Number of phones. They use the first accounts of the file.
    #[arg(long, default_value_t = 600)]
    pub users: usize,
    /// Contacts per phone: an even number, less than --users.
    #[arg(long, default_value_t = 50)]
    pub contacts: usize,
    /// The subdomain of the room service.
    #[arg(long, default_value = "rooms", value_name = "SUBDOMAIN")]
    pub room_service: String,
}

impl PopulationArguments {
    /// # Errors
    /// `--contacts` is odd, or not less than `--users`.
    pub fn validate(&self) -> Result<(), Error> {
        if self.contacts.is_multiple_of(2) && self.contacts < self.users {
            Ok(())
        } else {
            Err(Error::Usage("--contacts must be even, and less than --users".into()))
        }
    }

    /// The indexes of a phone's contacts: its nearest neighbours when all phones are arranged in a ring.
    pub fn contacts_of(&self, number: usize) -> impl Iterator<Item = usize> {
        (1..=self.contacts / 2).flat_map(move |distance| {
            let following = (number + distance) % self.users;
            let preceding = (number + self.users - distance) % self.users;
            [following, preceding]
        })
    }

    /// A phone's rooms, each with whether this phone creates it.
    pub fn rooms_of(&self, number: usize, domain: &str) -> [(String, bool); ROOMS_PER_USER] {
        // Each set divides the ring into rooms of consecutive phones. The sets are offset from each other, so that a
        // phone's rooms have different occupants.
        std::array::from_fn(|set| {
            let offset = set * ROOM_SIZE / ROOMS_PER_USER;
            let place = (number + offset) % self.users;
            let room = format!("phones{set}-{}@{}.{domain}", place / ROOM_SIZE, self.room_service);
            let is_creator = place.is_multiple_of(ROOM_SIZE);
            (room, is_creator)
        })
    }
}

/// The state that one process's phones share.
pub struct Population {
    pub arguments: PopulationArguments,
    pub target: Target,
    pub accounts: Vec<Account>,
    pub mechanism: Mechanism,
    pub recorder: Recorder,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    /// When each phone last resumed its session, in microseconds of the wall clock, by bare JID.
    resumed_at_us: Mutex<BTreeMap<String, u64>>,
}

impl Population {
    /// # Errors
    /// The size is invalid, or there are too few accounts.
    pub fn new(
        size: &PopulationArguments,
        (target, accounts): (Target, Vec<Account>),
        mechanism: Mechanism,
    ) -> Result<Arc<Self>, Error> {
        size.validate()?;
        if accounts.len() < size.users {
            return Err(Error::Usage(format!(
                "{} phones need as many accounts, but the file has {}",
                size.users,
                accounts.len()
            )));
        }
        Ok(Arc::new(Self {
            arguments: size.clone(),
            target,
            accounts,
            mechanism,
            recorder: Recorder::default(),
            counts: Mutex::default(),
            resumed_at_us: Mutex::default(),
        }))
    }

    pub fn jid(&self, number: usize) -> String {
        format!("{}@{}", self.accounts[number].name, self.target.domain())
    }

    pub fn increment_counter(&self, name: &'static str) {
        *self.counts().entry(name).or_default() += 1;
    }

    pub(super) fn record_resumption(&self, number: usize) {
        self.increment_counter("resumed");
        self.resumed_at_us.lock().unwrap_or_else(PoisonError::into_inner).insert(self.jid(number), wall_clock_us());
    }

    /// Whether a phone of this process has resumed its session since that time.
    pub(super) fn has_resumed_since(&self, jid: &Jid, time_us: u64) -> bool {
        let resumptions = self.resumed_at_us.lock().unwrap_or_else(PoisonError::into_inner);
        resumptions.get(jid.bare_str()).is_some_and(|resumed_us| *resumed_us >= time_us)
    }

    /// Waits until stanzas have stopped arriving.
    pub async fn wait_until_idle(&self) {
        loop {
            let before = self.counts().clone();
            tokio::time::sleep(QUIESCENCE_PERIOD).await;
            if before == *self.counts() {
                return;
            }
        }
    }

    /// Starts the measurement, with all counts at zero.
    pub fn start_measurement(&self) {
        self.counts().clear();
        self.recorder.start_measurement();
    }

    pub fn take_tally(&self) -> Tally {
        let mut tally = self.recorder.take_tally();
        self.counts().iter().for_each(|(name, count)| tally.add(name, *count));
        tally
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Adds the messages' latencies, and the counts that show whether the server has done all the work.
pub fn with_phone_figures(report: Report, run: &RunResults) -> Report {
    let report = report.with_named_latencies("interrupted_message", &run.tally);
    let counts = ["sent", "presences", "notifications", "refused", "login_retries", "resumed", "not_resumed"];
    report.with_named_latencies("message", &run.tally).with_counts(&counts, &run.tally)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn contacts_are_mutual_and_each_room_has_one_creator() {
        let size = PopulationArguments { users: 53, contacts: 50, room_service: "rooms".into() };
        let mut creators = BTreeMap::<_, u32>::new();
        for number in 0..size.users {
            let contacts: BTreeSet<_> = size.contacts_of(number).collect();
            assert_eq!((contacts.len(), contacts.contains(&number)), (50, false));
            assert!(contacts.iter().all(|contact| size.contacts_of(*contact).any(|it| it == number)));
            for (room, creates) in size.rooms_of(number, "localhost") {
                *creators.entry(room).or_default() += u32::from(creates);
            }
        }
        assert_eq!(Vec::from_iter(creators.into_values()), [1; 9]);
    }
}
