use vesta_engine::push::{self as port, Content, Notification, Platform};

use super::*;
use crate::config::AppConfig;
use crate::template::Text;

struct Fixture {
    queue: Queue,
    now: Instant,
}

fn retry_after(seconds: u64, pauses_origin: bool) -> Result<(), Action> {
    Err(Action::Retry(Retry { after: Duration::from_secs(seconds), pauses_origin, ..Retry::default() }))
}

impl Fixture {
    fn new(count_max: usize) -> Self {
        Self { queue: Queue::new(count_max, 64 << 20, Metrics::default()), now: Instant::now() }
    }

    /// `device` is `user@origin/token`. The id `call` makes a call, and in `a:1` the conversation is `a`.
    fn add(&mut self, device: &str, id: &str) {
        let (user, token) = device.split_once('@').unwrap();
        let notification = Notification {
            account: BareJid::parse(&format!("{user}@example.com")).unwrap(),
            node: "node".into(),
            device: port::Device {
                app: "chat".into(),
                platform: Platform::Fcm,
                token: token.into(),
                p256dh: String::new(),
                auth: String::new(),
            },
            content: Content {
                kind: if id == "call" { Kind::Call } else { Kind::Message },
                id: Some(id.into()),
                retraction_keys: [1, 0, 0, 0],
                conversation: id.split_once(':').map(|(conversation, _)| conversation.into()),
                ..Content::default()
            },
        };
        let push = Push::new(notification, &AppConfig::default(), &Text::parse("{conversation}").unwrap(), self.now);
        self.queue.add(push, token.split('/').next().unwrap().into(), self.now);
    }

    fn start_all(&mut self) -> Vec<Entry> {
        std::iter::from_fn(|| self.queue.start_next(self.now)).collect()
    }

    /// Advances the clock, gives every request the same outcome, and returns their ids.
    fn respond_after(&mut self, seconds: u64, outcome: Result<(), Action>) -> Vec<String> {
        self.now += Duration::from_secs(seconds);
        let mut ids = Vec::new();
        while let Some(entry) = self.queue.start_next(self.now) {
            ids.extend(entry.push.notification.content.id.clone());
            self.queue.finish(entry, outcome, self.now);
        }
        ids
    }
}

#[test]
fn newer_notification_replaces_a_waiting_or_failed_one_of_its_device() {
    let mut test = Fixture::new(100);
    test.add("ann@o/1", "a:1");
    let first = test.start_all().remove(0);
    for id in ["a:2", "b:1", "a:3"] {
        test.add("ann@o/1", id);
    }
    test.add("ann@o/2", "a:4");
    test.queue.finish(first, retry_after(0, false), test.now);
    assert_eq!(test.respond_after(2, Ok(())), ["a:4", "b:1", "a:3"]);
}

#[test]
fn retry_after_binds_calls_and_the_flush_but_not_other_devices() {
    let mut test = Fixture::new(100);
    test.add("ann@o/1", "held");
    test.respond_after(0, retry_after(20, false));
    test.add("ann@o/1", "call");
    test.add("ann@o/2", "other");
    test.queue.cancel_backoff(test.now);
    assert_eq!(test.respond_after(19, Ok(())), ["other"]);
    assert_eq!(test.respond_after(1, Ok(())), ["call", "held"]);
}

#[test]
fn call_expires_while_its_origin_is_paused() {
    let mut test = Fixture::new(100);
    test.add("ann@o/1", "call");
    test.respond_after(0, retry_after(40, true));
    test.add("ben@o/2", "message");
    assert!(test.respond_after(39, Ok(())).is_empty());
    assert_eq!(test.respond_after(1, Ok(())), ["message"]);
    assert_eq!(test.queue.metrics.expired.get(), 1);
}

#[test]
fn outage_costs_one_probe_per_second_and_ends_promptly() {
    let mut test = Fixture::new(1000);
    (0..500).for_each(|user| test.add(&format!("u{user}@o/1"), "m"));
    let requests: usize = (0..60).map(|_| test.respond_after(1, retry_after(0, false)).len()).sum();
    assert_eq!(requests, 65);
    assert_eq!(test.respond_after(2, Ok(())).len(), 500);
}

#[test]
fn stalled_account_or_origin_does_not_block_others() {
    let mut test = Fixture::new(10_000);
    (0..100).for_each(|token| test.add(&format!("eve@shared/{token}"), "stalled"));
    (0..1000).for_each(|user| test.add(&format!("u{user}@slow/1"), "stalled"));
    assert_eq!(test.start_all().len(), 8 + 32);
    test.add("ann@shared/1", "prompt");
    assert_eq!(test.respond_after(0, Ok(())), ["prompt"]);
}

#[test]
fn failures_of_one_account_do_not_open_the_circuit_breaker() {
    let mut test = Fixture::new(1000);
    (0..50).for_each(|token| test.add(&format!("eve@o/{token}"), "failing"));
    test.respond_after(0, retry_after(3600, false));
    test.add("ann@o/1", "prompt");
    assert_eq!(test.respond_after(0, Ok(())), ["prompt"]);
}

#[test]
fn push_flood_displaces_only_its_own_account() {
    let mut test = Fixture::new(500);
    test.add("ann@o/1", "kept");
    (0..1000).for_each(|id| test.add("eve@o/2", &id.to_string()));
    let sent = test.respond_after(0, Ok(()));
    assert_eq!((sent.len(), sent[0].as_str(), sent[1].as_str()), (201, "kept", "800"));
}

#[test]
fn push_queue_stays_bounded_and_accounts_for_every_notification() {
    for seed in 0..20 {
        let mut test = Fixture::new(60);
        let mut random = fastrand::Rng::with_seed(seed);
        let mut in_flight = Vec::new();
        test.queue.bytes_max = random.usize(30_000..100_000);
        for _ in 0..1000 {
            let device = format!("u{}@o{}/{}", random.u8(..7), random.u8(..3), random.u8(..5));
            test.add(&device, random.choice(["call", "a:1", "b:1", "plain"]).unwrap());
            test.now += Duration::from_millis(random.u64(..500));
            in_flight.extend(test.start_all());
            while !in_flight.is_empty() && random.bool() {
                let retries = [retry_after(0, false), retry_after(40, false), retry_after(1, true)];
                let outcomes = [[Ok(()), Err(Action::Discard), Err(Action::RemoveToken(None))], retries].concat();
                let entry = in_flight.swap_remove(random.usize(..in_flight.len()));
                test.queue.finish(entry, random.choice(outcomes).unwrap(), test.now);
            }
            assert!(test.queue.waiting.len() <= 60 && test.queue.bytes <= test.queue.bytes_max);
        }
        in_flight.into_iter().for_each(|entry| test.queue.finish(entry, Ok(()), test.now));
        test.respond_after(0, Ok(()));
        while let Some(timer) = test.queue.next_timer() {
            test.now = timer;
            test.respond_after(0, Ok(()));
        }
        let Queue { metrics, devices, accounts, origins, bytes, .. } = test.queue;
        assert_eq!([devices.len(), accounts.len(), origins.len(), bytes], [0; 4]);
        let Metrics { sent, collapsed, dead_token, rejected, expired, dropped, .. } = metrics;
        assert_eq!(
            [sent, collapsed, dead_token, rejected, expired, dropped].iter().map(|it| it.get()).sum::<u64>(),
            1000
        );
    }
}

#[test]
fn cancellation_drops_waiting_and_failing_notifications_of_removed_devices_only() {
    let mut test = Fixture::new(100);
    test.add("ann@o/1", "in flight");
    let first = test.start_all().remove(0);
    for (device, id) in [("ann@o/1", "next"), ("ann@p/2", "ready"), ("ann@o/3", "kept"), ("ben@o/1", "other")] {
        test.add(device, id);
    }
    test.queue.cancel(&first.push.notification.account, &|it| it.device.token != "o/3", test.now);
    test.add("ann@o/1", "registered again");
    test.queue.finish(first, retry_after(0, false), test.now);
    assert_eq!(test.respond_after(2, Ok(())), ["kept", "other", "registered again"]);
    assert!(test.queue.accounts.is_empty() && test.queue.origins.is_empty());
}

#[test]
fn retraction_spares_a_notification_that_stands_for_its_conversation() {
    let mut test = Fixture::new(100);
    test.add("ann@o/1", "a:1");
    let first = test.start_all().remove(0);
    for id in ["b:1", "b:2", "single"] {
        test.add("ann@o/1", id);
    }
    test.queue.cancel(&first.push.notification.account, &|it| it.content.retraction_keys.contains(&1), test.now);
    test.queue.finish(first, retry_after(0, false), test.now);
    assert!(test.queue.waiting.values().all(|it| it.push.notification.content.retraction_keys == [0; 4]));
    assert_eq!(test.respond_after(2, Ok(())), ["a:1", "b:2"]);
}

#[test]
fn a_providers_minimum_raises_the_first_back_offs() {
    for (failures, seconds) in [(1, 10), (2, 20), (9, 40), (30, 60)] {
        assert!((seconds..=seconds * 5 / 4).contains(&super::backoff(failures, Duration::from_secs(10)).as_secs()));
    }
}
