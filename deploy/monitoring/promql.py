"""Helpers for writing PromQL."""

import re

METRIC = re.compile(r"\b((?:vesta|xmpp|process|tokio)_\w+)(?:\{([^}]*)\})?")


def scoped(query: str, selector: str) -> str:
    """Adds label matchers to every metric in a query."""

    def add(match: re.Match[str]) -> str:
        matchers = ",".join(part for part in (selector, match[2]) if part)
        return f"{match[1]}{{{matchers}}}" if matchers else match[1]

    return METRIC.sub(add, query)


def total(series: str, by: str = "") -> str:
    return f"sum by ({by}) ({series})" if by else f"sum({series})"


def rate(counter: str, by: str = "", window: str = "$__rate_interval") -> str:
    return total(f"rate({counter}[{window}])", by)


def quantile(fraction: float, histogram: str, by: str = "", window: str = "$__rate_interval") -> str:
    name, brace, matchers = histogram.partition("{")
    buckets = rate(f"{name}_bucket{brace}{matchers}", f"le, {by}" if by else "le", window)
    return f"histogram_quantile({fraction}, {buckets})"
