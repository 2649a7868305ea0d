//! The phones of one process that are online, each in a task of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use super::{Phone, Population, stanzas};
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::progress::Progress;

/// The maximum number of queued writes for one simulated phone. Further writes delay the send schedule, and that delay
/// counts as latency.
const OUTBOX_CAPACITY: usize = 32;
const CONCURRENT_LOGOUTS: usize = 20;

struct OnlinePhone {
    /// The batches of stanzas for the phone to send. Dropping this sender makes the phone log out.
    outbox: mpsc::Sender<Vec<String>>,
    task: AbortOnDropHandle<Result<(), Error>>,
}

/// The phones that are online, by number.
pub struct Fleet {
    population: Arc<Population>,
    progress: Arc<Progress>,
    phones: RefCell<BTreeMap<usize, OnlinePhone>>,
}

impl Fleet {
    pub fn new(population: &Arc<Population>, progress: &Arc<Progress>) -> Self {
        Self { population: population.clone(), progress: progress.clone(), phones: RefCell::default() }
    }

    /// Brings phones online with `start`, and records how long each one takes.
    pub async fn bring_online(
        &self,
        numbers: Range<usize>,
        at_once: usize,
        start: impl AsyncFn(usize) -> Result<Phone, Error>,
    ) -> Result<(), Error> {
        let recorder = &self.population.recorder;
        let start_one = async |number| {
            let began_us = recorder.now_us();
            let phone = start(number).await?;
            recorder.record(recorder.now_us(), [began_us]);
            let (outbox, receiver) = mpsc::channel(OUTBOX_CAPACITY);
            #[allow(clippy::disallowed_methods, reason = "the handle owns the task, and aborts it on drop")]
            let task = AbortOnDropHandle::new(tokio::spawn(phone.stay_online(receiver)));
            self.phones.borrow_mut().insert(number, OnlinePhone { outbox, task });
            Ok(())
        };
        self.progress.begin_stage("logging in", numbers.len() as u64);
        for_each_concurrently(numbers, at_once, &self.progress, start_one).await.map(drop)
    }

    /// Logs phones in completely.
    pub async fn log_in(&self, numbers: Range<usize>, at_once: usize) -> Result<(), Error> {
        self.bring_online(numbers, at_once, async |number| Phone::log_in(&self.population, number).await).await
    }

    /// Has the phones send `count` batches of stanzas at a fixed interval. `next` gets the time at which a batch is
    /// due, and returns the sending phone and the stanzas.
    pub async fn send_paced(&self, count: u32, interval: Duration, mut next: impl FnMut(u64) -> (usize, Vec<String>)) {
        let began = Instant::now();
        let began_us = stanzas::wall_clock_us();
        for index in 0..count {
            let offset = interval * index;
            sleep_until(began + offset).await;
            let (number, stanzas) = next(began_us + offset.as_micros() as u64);
            let outbox = self.phones.borrow().get(&number).map(|phone| phone.outbox.clone());
            // A phone that has failed reports its error when it is logged out.
            if let Some(outbox) = outbox
                && outbox.send(stanzas).await.is_ok()
            {
                self.population.increment_counter("sent");
            }
        }
    }

    /// Logs all phones out. Fails if a phone's task has failed.
    pub async fn log_out(self) -> Result<(), Error> {
        let phones = self.phones.into_inner();
        self.progress.begin_stage("logging out", phones.len() as u64);
        let log_out = async |OnlinePhone { outbox, task }| {
            drop(outbox);
            task.await.map_err(Error::from_join_error)?
        };
        for_each_concurrently(phones.into_values(), CONCURRENT_LOGOUTS, &self.progress, log_out).await.map(drop)
    }
}
