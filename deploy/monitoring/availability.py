"""The alerts on outages: on processes that are absent, and on the probe's result. tests/monitoring/test_availability.py tests them."""

from dataclasses import replace

from alerts import CLUSTER, Alert

# A process is absent after this time without a new sample. It spans a restart, and an interval of one minute between samples.
ABSENT_AFTER = "65s"
# This interval, ABSENT_AFTER and an alert's 30 s add up to 105 s at most.
EVALUATION_INTERVAL = "10s"
# Pushed series stay visible for minutes after their process ends, and a Collector repeats them with new timestamps. Their uptime stops.
STOPPED = f"last_over_time(process_uptime_seconds[1h]) == process_uptime_seconds offset {ABSENT_AFTER}"
RECENTLY_READY = f"max_over_time(vesta_ready[{ABSENT_AFTER}])"
# A probe that the server has not admitted yet says nothing about users' logins.
AWAITS_ACCESS = f"last_over_time(vesta_probe_awaiting_access[{ABSENT_AFTER}]) == 1"
PROBE_RESULT = f"last_over_time(vesta_probe_success[{ABSENT_AFTER}]) unless {AWAITS_ACCESS}"


def running(gauge: str) -> str:
    """A gauge without labels of its own, of only the processes that still run."""
    return f"({gauge} unless {STOPPED})"


def in_role(role: str, gauge: str) -> str:
    """Such a gauge, of the running nodes with a role. A single process has every role."""
    return f'{running(gauge)} and ignoring (role, version) last_over_time(vesta_build_info{{role=~"{role}|all"}}[{ABSENT_AFTER}])'


def sum_or_zero(series: str, expected: str) -> str:
    """The sum for each namespace in `expected`, or a single 0 if there is no series at all."""
    return f"sum by (namespace) ({series}) or 0 * group by (namespace) ({expected}) or on () vector(0)"


class AbsenceAlert(Alert):
    """Compares the sum of its query's series, which is 0 without any series."""

    def rule(self, selector: str, runbooks: str) -> dict[str, object]:
        # A selector names one installation. Without one, each namespace is an installation, and the alert's own series remembers it.
        known = f'max_over_time(vesta_build_info[1h]) or ALERTS{{alertname="{self.name}",namespace!=""}}'
        query = f"sum({self.query}) or vector(0)" if selector else sum_or_zero(self.query, known)
        return Alert.rule(replace(self, query=query), selector, runbooks)


AVAILABILITY_ALERTS = [
    AbsenceAlert("VestaDown", "critical", f"{running(RECENTLY_READY)} >= bool 0", "< 1", "30s", "No node reports metrics."),
    AbsenceAlert(
        "VestaNoConnectionManager",
        "critical",
        in_role("connection-manager", RECENTLY_READY),
        "< 1",
        "30s",
        "{{ $value }} connection managers are ready.",
    ),
    AbsenceAlert("VestaNoRouter", "critical", in_role("session-router", RECENTLY_READY), "< 1", "30s", "{{ $value }} routers are ready."),
    Alert(
        "VestaProbeFailing",
        "critical",
        f"max by ({CLUSTER}) {running(PROBE_RESULT)}",
        "< 1",
        "40s",
        "The probe cannot log in, deliver a message or store data.",
    ),
    AbsenceAlert(
        "VestaProbeAbsent",
        "warning",
        f"{running(PROBE_RESULT)} >= bool 0",
        "< 1",
        # An upgrade installs this rule before the probe runs, and before the routers create its account.
        "10m",
        "No probe reports whether users can log in.",
    ),
]
