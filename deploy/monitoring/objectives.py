"""The objectives for messages and logins, and their burn-rate alerts. admin/state/nodes/outcomes.rs has the same limits."""

from dataclasses import dataclass

from alerts import CLUSTER, Alert
from promql import total

MESSAGES = 'xmpp_server_stanzas_total{direction="in",kind="message"}'
# Wrong passwords and clients that give up do not count against the service.
LOGIN_FAILURES = "temporary-auth-failure|resource-constraint|internal-server-error"


@dataclass(frozen=True)
class Objective:
    name: str
    text: str
    events: str
    # The tolerated share of bad events, and the share that is an outage.
    budget: float
    outage: float
    # The counter of either the bad or the good events.
    bad: str = ""
    good: str = ""

    def share(self, window: str, by: str = "", events_min: int = 1) -> str:
        """The share of bad events, which is 0 without traffic."""

        def count(counter: str) -> str:
            return total(f"increase({counter}[{window}])", by)

        bad = count(self.bad) if self.bad else f"({count(self.events)} - {count(self.good)})"
        return f"clamp({bad} / clamp_min({count(self.events)}, {events_min}), 0, 1)"

    def burn(self, long: str, short: str, events_min: int) -> str:
        """The lower share of two windows. The long one ignores a failover, and the short one ends the alert after a recovery."""
        recent = self.share(short, CLUSTER, events_min)
        return f"{self.share(long, CLUSTER, events_min)} < {recent} or {recent}"

    def alerts(self) -> list[Alert]:
        summary = "At least {{ $value | humanizePercentage }} of " + self.text + "."
        return [
            Alert(f"Vesta{self.name}FastBurn", "critical", self.burn("5m", "2m", 100), f"> {self.outage}", "15s", summary),
            Alert(f"Vesta{self.name}SlowBurn", "warning", self.burn("6h", "30m", 1000), f"> {6 * self.budget:g}", "15m", summary),
        ]


def delay(name: str, subject: str, histogram: str) -> Objective:
    return Objective(name, f"{subject} take over 5 s", f"{histogram}_count", 0.01, 0.1, good=f'{histogram}_bucket{{le=~"5|5[.]0"}}')


MESSAGE_FAILURE = Objective("MessageFailure", "messages fail", MESSAGES, 0.001, 0.05, bad="xmpp_server_failed_messages_total")
LOGIN_FAILURE = Objective(
    "LoginFailure",
    "logins fail",
    f'xmpp_server_logins_total{{outcome=~"bound|resumed|{LOGIN_FAILURES}"}}',
    0.001,
    0.05,
    bad=f'xmpp_server_logins_total{{outcome=~"{LOGIN_FAILURES}"}}',
)
MESSAGE_DELAY = delay("MessageDelay", "messages", "xmpp_server_ack_duration_seconds")
LOGIN_DELAY = delay("LoginDelay", "logins", "xmpp_server_login_duration_seconds")
OBJECTIVES = [MESSAGE_FAILURE, MESSAGE_DELAY, LOGIN_FAILURE, LOGIN_DELAY]
OBJECTIVE_ALERTS = [alert for objective in OBJECTIVES for alert in objective.alerts()]
