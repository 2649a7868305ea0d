//! Runs the planners of several managers behind a simulated load balancer, with reports that are one step old.

use super::*;

const CONFIG: RebalanceConfig = RebalanceConfig { tolerance_percent: 5, sessions_per_second: 100, delay_seconds: 30 };
const SCALE_UP_AT: u32 = 1_000;
const HOUR: u32 = 3_600;

/// Takes the manager that a client has left and a random number. Returns the manager at which it resumes, if any.
type Balancer = fn(usize, usize) -> Option<usize>;

#[derive(Clone, Copy, Default)]
struct Client {
    connected_at: u32,
    moves: u32,
}

struct Reconnection {
    client: Client,
    from: usize,
    to: Option<usize>,
    due: u32,
}

struct Manager {
    planner: Planner,
    /// Oldest first.
    clients: std::collections::VecDeque<Client>,
    ready_at: u32,
    state: State,
}

struct Simulation {
    now: u32,
    managers: Vec<Manager>,
    reconnections: Vec<Reconnection>,
    balancer: Balancer,
    random_state: u64,
    asked: usize,
}

impl Simulation {
    /// The managers without sessions have just been added.
    fn new(sessions: &[usize], seed: u64, balancer: Balancer) -> Self {
        let manager = |count: &usize| Manager {
            planner: Planner::new(CONFIG),
            clients: vec![Client::default(); *count].into(),
            ready_at: if *count == 0 { SCALE_UP_AT } else { 0 },
            state: State::Waiting,
        };
        let managers = sessions.iter().map(manager).collect();
        Self { now: SCALE_UP_AT, managers, reconnections: Vec::new(), balancer, random_state: seed, asked: 0 }
    }

    fn random(&mut self) -> usize {
        self.random_state = self.random_state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random_state >> 33) as usize
    }

    fn load(&self, index: usize) -> Load {
        Load {
            id: index as u64,
            sessions: self.managers[index].clients.len() as u64,
            reconnecting: self.reconnections.iter().filter(|it| it.from == index).count() as u64,
            ready_seconds: self.now - self.managers[index].ready_at,
            is_full: false,
        }
    }

    fn run(&mut self, seconds: u32) {
        for _ in 0..seconds / STEP_SECONDS {
            let reports: Vec<Load> = (0..self.managers.len()).map(|index| self.load(index)).collect();
            self.now += STEP_SECONDS;
            self.finish_reconnections();
            for index in 0..self.managers.len() {
                let mut others = reports.clone();
                others.remove(index);
                self.step(index, &Cluster { own: self.load(index), others });
            }
        }
    }

    fn finish_reconnections(&mut self) {
        for Reconnection { client, from, to, .. } in self.reconnections.extract_if(.., |it| it.due <= self.now) {
            self.managers[from].planner.record_outcome(match to {
                None => Outcome::NotResumed,
                Some(to) if to == from => Outcome::Returned,
                Some(_) => Outcome::Moved,
            });
            if let Some(to) = to {
                assert!(client.moves < 2, "a client was moved three times");
                self.managers[to].clients.push_back(Client { connected_at: self.now, moves: client.moves + 1 });
            }
        }
    }

    fn step(&mut self, from: usize, cluster: &Cluster) {
        let now = self.now;
        let Decision { state, moves } = self.managers[from].planner.step(now, cluster);
        assert!(moves <= u64::from(CONFIG.sessions_per_second * STEP_SECONDS));
        self.managers[from].state = state;
        for _ in 0..moves {
            let client = self.managers[from].clients[0];
            let stream_seconds = now - client.connected_at;
            let candidate = Candidate { stream_seconds, was_resumed: client.moves > 0, disruption: Disruption::Idle };
            if rank(candidate, cluster.seconds_since_scale_up()).is_none() {
                return self.managers[from].planner.record_no_movable_sessions(now);
            }
            self.managers[from].clients.pop_front();
            let to = (self.balancer)(from, self.random());
            let wait = if to.is_some() { self.random() as u32 % 12 } else { RESUME_WAIT_SECONDS };
            self.reconnections.push(Reconnection { client, from, to, due: now + wait });
            self.asked += 1;
        }
    }

    fn sessions(&self) -> Vec<usize> {
        self.managers.iter().map(|it| it.clients.len()).collect()
    }

    fn assert_stops(&mut self) {
        self.run(HOUR);
        let asked = self.asked;
        self.run(HOUR);
        assert_eq!(self.asked, asked, "still moving at {:?}", self.sessions());
    }

    fn assert_at_most(&self, sessions: usize) {
        assert!(self.sessions().iter().all(|it| *it <= sessions), "{:?}", self.sessions());
    }
}

#[test]
fn sixty_sessions_spread_within_three_minutes_and_then_stay() {
    for seed in 0..20 {
        let mut simulation = Simulation::new(&[30, 30, 0, 0], seed, |_, random| Some(random % 4));
        simulation.run(180);
        simulation.assert_at_most(22);
        simulation.assert_stops();
        simulation.assert_at_most(16);
    }
}

#[test]
fn hundred_thousand_sessions_spread_at_the_configured_rate() {
    let mut simulation = Simulation::new(&[50_000, 50_000, 0, 0], 1, |_, random| Some(random % 4));
    simulation.run(180);
    simulation.assert_at_most(46_000);
    simulation.run(480);
    simulation.assert_at_most(26_250);
    simulation.assert_stops();
    assert!(simulation.asked < 100_000);
}

#[test]
fn one_manager_added_to_many_gets_sessions() {
    let mut simulation = Simulation::new(&[800, 800, 800, 800, 800, 800, 800, 0], 1, |_, random| Some(random % 8));
    simulation.run(300);
    simulation.assert_at_most(740);
}

#[test]
fn sticky_balancer_and_unreachable_manager_cost_few_reconnections() {
    let balancers: [Balancer; 2] = [|from, _| Some(from), |_, random| Some(random % 2)];
    for balancer in balancers {
        let mut simulation = Simulation::new(&[50_000, 50_000, 0], 1, balancer);
        simulation.assert_stops();
        assert!(simulation.asked < 400, "{}", simulation.asked);
        assert_eq!(simulation.managers[0].state, State::Ineffective);
    }
}

#[test]
fn balancer_that_registers_the_manager_late_is_tried_again() {
    let mut simulation = Simulation::new(&[1_500, 1_500, 0], 1, |_, random| Some(random % 2));
    simulation.run(240);
    simulation.balancer = |_, random| Some(random % 3);
    simulation.run(600);
    simulation.assert_at_most(1_050);
}

#[test]
fn uneven_balancer_does_not_cause_endless_moves() {
    // Manager 0 has one machine to itself, and the others share the second.
    let mut simulation = Simulation::new(&[2_000, 2_000, 0, 0], 1, |_, random| Some((random % 6).saturating_sub(2)));
    simulation.assert_stops();
    simulation.assert_at_most(1_500);
}

#[test]
fn clients_that_do_not_resume_stop_the_moves() {
    let mut simulation = Simulation::new(&[50_000, 0], 1, |_, _| None);
    simulation.assert_stops();
    assert_eq!((simulation.asked, simulation.managers[0].state), (8, State::NotResuming));

    // The manager restarts, and only one client in ten fails.
    simulation.managers[1].ready_at = simulation.now;
    simulation.balancer = |_, random| (random % 20 > 1).then_some(random % 2);
    simulation.run(900);
    assert_eq!(simulation.managers[0].state, State::Balanced);
}

fn cluster_of(own: u64, others: &[u64]) -> Cluster {
    let load = |sessions: u64| Load { id: sessions, sessions, ..Load::default() };
    Cluster { own: load(own), others: others.iter().copied().map(load).collect() }
}

#[test]
fn disturbance_and_lost_manager_restart_the_delay() {
    let mut planner = Planner::new(CONFIG);
    let mut cluster = cluster_of(100, &[0, 1]);
    assert_eq!(planner.step(100, &cluster), Decision::hold(State::Waiting));
    assert_eq!(planner.step(130, &cluster), Decision { state: State::Moving, moves: 2 });
    planner.record_disturbance(132);
    assert_eq!(planner.step(160, &cluster), Decision::hold(State::Waiting));
    cluster.others.pop();
    assert_eq!(planner.step(170, &cluster), Decision::hold(State::Waiting));
    assert_eq!(planner.step(200, &cluster).state, State::Moving);
}

#[test]
fn excess_ignores_small_differences_and_full_managers() {
    assert_eq!(cluster_of(1_000, &[]).excess(5), 0);
    assert_eq!(cluster_of(3, &[0]).excess(0), 0);
    assert_eq!(cluster_of(1_050, &[950]).excess(5), 0);
    let mut cluster = cluster_of(1_100, &[900]);
    assert_eq!(cluster.excess(5), 50);
    cluster.others[0].is_full = true;
    assert_eq!(cluster.excess(5), 0);
}

#[test]
fn sleeping_and_already_moved_clients_come_last_and_new_logins_stay() {
    let rank_of =
        |stream_seconds, was_resumed, disruption| rank(Candidate { stream_seconds, was_resumed, disruption }, 400);
    let order = [
        rank_of(900, true, Disruption::Idle),
        rank_of(500, false, Disruption::Idle),
        rank_of(900, false, Disruption::Busy),
        rank_of(900, false, Disruption::Asleep),
        rank_of(300, true, Disruption::Idle),
    ];
    assert!(order[0].is_some() && order.is_sorted());
    assert_eq!(rank_of(300, false, Disruption::Idle), None);
    assert_eq!(rank_of(50, true, Disruption::Idle), None);
}
