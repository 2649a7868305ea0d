//! Tests of the window alone, and against a queueing server in simulated time.

use std::collections::{BTreeMap, VecDeque};

use super::*;

/// A phone's steps and their stanzas: the bind, the queries, the initial presence and three room joins.
const STEPS: [f64; 6] = [8.0, 32.0, 64.0, 64.0, 64.0, 64.0];
/// The part of a login's service time that each step takes at the bottleneck.
const ROUTERS: [f64; 6] = [0.03, 0.11, 0.215, 0.215, 0.215, 0.215];
const DATABASE: [f64; 6] = [0.0, 1.0, 0.0, 0.0, 0.0, 0.0];

/// A window that has seen idle routers.
fn calibrated_window(ceiling: u32, now: Instant) -> LoginWindow {
    let mut window = LoginWindow::new(ceiling, 1, now);
    window.record(Probe::Bind, Duration::from_millis(2), now);
    window.record(Probe::Queries, Duration::from_millis(5), now);
    window
}

/// Records a bind every 100 ms in a busy window, and returns the resulting size.
fn record_binds(window: &mut LoginWindow, now: &mut Instant, count: u32, milliseconds: u64) -> u32 {
    for _ in 0..count {
        *now += Duration::from_millis(100);
        window.mark_busy(*now);
        window.record(Probe::Bind, Duration::from_millis(milliseconds), *now);
    }
    window.size(*now).round() as u32
}

struct Manager {
    window: LoginWindow,
    used_share: f64,
    waiting_steps: VecDeque<usize>,
}

impl Manager {
    fn admit(&mut self, now: Instant) -> Option<(usize, f64)> {
        let step = *self.waiting_steps.front()?;
        // In a storm, a bind is charged like a presence.
        let share = (STEPS[if step == 0 { 2 } else { step }] / self.window.size(now)).min(0.5);
        self.waiting_steps.pop_front_if(|_| self.used_share + share < 1.000_001)?;
        self.used_share += share;
        self.window.mark_busy(now);
        if step == 0 {
            self.waiting_steps.push_back(0);
        }
        Some((step, share))
    }
}

/// Runs 24 s of endless logins against one FIFO server whose answers take another 2 to 32 ms. Returns the server's
/// utilization and its mean queueing delay in milliseconds, both over the last 4 s.
fn storm(logins_per_second: f64, manager_count: usize, service: [f64; 6]) -> (f64, f64) {
    let start = Instant::now();
    let new_manager =
        |_| Manager { window: calibrated_window(80_000, start), used_share: 0.0, waiting_steps: [0].into() };
    let mut managers: Vec<Manager> = (0..manager_count).map(new_manager).collect();
    let mut now = start;
    let mut idle_at = start;
    let mut serial = 0_u64;
    let mut served_s = 0.0;
    let mut in_flight = BTreeMap::new();
    let mut delays_ms = Vec::new();
    let mut runnable = 0..manager_count;
    while now < start + Duration::from_secs(24) {
        for index in runnable {
            while let Some((step, share)) = managers[index].admit(now) {
                let service_s = service[step] / logins_per_second;
                let mut served_at = now;
                if service_s > 0.0 {
                    if now > start + Duration::from_secs(20) {
                        delays_ms.push(idle_at.saturating_duration_since(now).as_secs_f64() * 1_000.0);
                        served_s += service_s;
                    }
                    idle_at = idle_at.max(now) + Duration::from_secs_f64(service_s);
                    served_at = idle_at;
                }
                serial += 1;
                let answered_at = served_at + Duration::from_millis(2 + serial * 7 % 31);
                in_flight.insert((answered_at, serial), (index, step, share, now));
            }
        }
        let ((answered_at, _), (index, step, share, sent_at)) = in_flight.pop_first().expect("logins never end");
        now = answered_at;
        runnable = index..index + 1;
        let manager = &mut managers[index];
        manager.used_share -= share;
        if let Some(probe) = [Probe::Bind, Probe::Queries].get(step) {
            manager.window.record(*probe, now - sent_at, now);
        }
        if step + 1 < STEPS.len() {
            manager.waiting_steps.push_back(step + 1);
        }
    }
    (served_s / 4.0, delays_ms.iter().sum::<f64>() / delays_ms.len() as f64)
}

#[test]
fn storm_fills_routers_of_any_capacity_and_keeps_their_queue_short() {
    for (rate, managers) in [(50.0, 1), (50.0, 4), (500.0, 1), (500.0, 30), (5_000.0, 1), (5_000.0, 48)] {
        let (utilization, delay_ms) = storm(rate, managers, ROUTERS);
        assert!(utilization > 0.9 && delay_ms < 20.0, "{rate}/s, {managers} managers: {utilization}, {delay_ms} ms");
    }
}

#[test]
fn slow_database_limits_a_storm_although_binds_are_fast() {
    for (rate, managers) in [(50.0, 1), (500.0, 8)] {
        let (utilization, delay_ms) = storm(rate, managers, DATABASE);
        assert!(utilization > 0.6 && delay_ms < 100.0, "{rate}/s, {managers} managers: {utilization}, {delay_ms} ms");
    }
}

#[test]
fn window_grows_despite_batching_and_halves_in_200_ms_of_queueing() {
    let mut now = Instant::now();
    let mut window = calibrated_window(20_000, now);
    assert!(record_binds(&mut window, &mut now, 15, 20) > 1_000);
    assert_eq!(record_binds(&mut window, &mut now, 100, 20), 20_000);
    assert_eq!(record_binds(&mut window, &mut now, 2, 200), 10_000);
    assert_eq!(record_binds(&mut window, &mut now, 20, 200), 125);
}

#[test]
fn configured_limit_is_the_ceiling_per_thread() {
    for (limit, threads, ceiling, floor) in [(0, 4, 1, 1), (100, 1, 100, 25), (500, 4, 2_000, 500)] {
        let mut now = Instant::now();
        let mut window = LoginWindow::new(limit, threads, now);
        assert_eq!([2, 200].map(|ms| record_binds(&mut window, &mut now, 50, ms)), [ceiling, floor]);
    }
}

#[test]
fn unused_window_returns_to_its_initial_size_and_does_not_grow() {
    let mut now = Instant::now();
    let mut window = calibrated_window(4_250, now);
    assert_eq!(record_binds(&mut window, &mut now, 50, 2), 4_250);
    for (pause_s, size) in [(10, 2_250), (1, 2_250), (86_400, 250)] {
        now += Duration::from_secs(pause_s);
        window.record(Probe::Bind, Duration::from_millis(2), now);
        assert_eq!(window.size(now) as u32, size);
    }
}

#[test]
fn lasting_delay_becomes_the_baseline_only_at_the_floor() {
    let mut now = Instant::now();
    let mut window = calibrated_window(20_000, now);
    assert_eq!(record_binds(&mut window, &mut now, 6_000, 32), 250, "ten minutes at the target");
    assert_eq!(record_binds(&mut window, &mut now, 50, 200), 125);
    now += Duration::from_secs(3_600);
    assert_eq!(record_binds(&mut window, &mut now, 50, 200), 20_000);
}
