"""Prints the table rows of `loadtest/cores`: shares.py BINARY RECORDING LOAD PERCENT PID=NAME…"""

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace

from samples import Sample, read_samples

CONTENDED = re.compile(r"::(un)?lock_(\w+_)?slow|::(lock|read|write)_contended")
LOCK_INTERNALS = re.compile(r"<?(core|std|alloc|parking_lot\w*|lock_api|tokio::loom)::")
PLUMBING = re.compile(r"<?(core|std|alloc|tokio\w*|tracing|futures\w*)::|[^:]*$")
# Without a limit, one connection would be charged with the deep stacks of all later ones.
INFERENCES_PER_SAMPLE = 5

# A number of samples, and their place.
Share = tuple[int, str]


def describe(samples: list[Sample]) -> str:
    """The most frequent entry into code other than the runtime's."""
    paths = Counter(
        " → ".join([*dict.fromkeys(f for f in it.functions if not PLUMBING.match(f))][:3]) for it in samples
    )
    if paths.pop("", 0) > 0.9 * len(samples):
        return "the runtime"
    return f"`{paths.most_common(1)[0][0]}`"


def with_inferred_tasks(samples: list[Sample]) -> Iterator[Sample]:
    """Gives a stack that is too deep to show its task to the task that last ran its outermost function."""
    latest: dict[str, list[int]] = {}
    for sample in samples:
        functions = [it for it in sample.functions if not PLUMBING.match(it)]
        if sample.task is not None:
            uses = [sample.task] * INFERENCES_PER_SAMPLE
            latest |= dict.fromkeys(functions, uses)
        elif functions and latest.get(functions[0]):
            sample = replace(sample, task=latest[functions[0]].pop())
        yield sample


def tasks_and_threads(samples: list[Sample]) -> dict[str, list[Share]]:
    workers = {it.thread for it in samples if any("multi_thread::worker::Context" in f for f in it.functions)}
    groups = defaultdict(list)
    for sample in with_inferred_tasks(samples):
        if sample.thread not in workers:
            groups["thread", f"{sample.thread_name} {sample.thread}"].append(sample)
        elif sample.task is None:
            outermost = next((it for it in sample.functions if not PLUMBING.match(it)), "")
            groups["unknown tasks", outermost.rpartition("::")[2]].append(sample)
        else:
            groups["task", str(sample.task)].append(sample)
    shares = defaultdict(list)
    for (kind, name), group in sorted(groups.items()):
        shares[kind].append((len(group), f"{name}: {describe(group)}"))
    return shares


def contending_function(sample: Sample) -> str | None:
    caller = None
    for function in sample.functions:
        if CONTENDED.search(function):
            return caller
        if not LOCK_INTERNALS.match(function):
            caller = function
    return None


def shares_by_kind(samples: list[Sample]) -> Iterator[tuple[str, list[Share]]]:
    yield from tasks_and_threads(samples).items()
    contention = Counter(filter(None, map(contending_function, samples)))
    yield "lock contention", [(count, f"`{name}`") for name, count in contention.items()]
    # The scheduler's functions enclose all tasks, but hold no lock meanwhile.
    holders = (it for it in contention if "tokio::runtime" not in it)
    yield "lock holder, at most", [(sum(name in it.functions for it in samples), f"`{name}`") for name in holders]


def main() -> None:
    binary, recording, load, above, *nodes = sys.argv[1:]
    recorded = list(read_samples(binary, recording))
    for process, node in (it.split("=") for it in nodes):
        samples = [it for it in recorded if it.process == int(process)]
        if not samples:
            sys.exit(f"The recording has no samples of {node}.")
        for kind, shares in shares_by_kind(samples):
            for rank, (count, place) in enumerate(sorted(shares, reverse=True)):
                percent = 100 * count / len(samples)
                if rank == 0 or percent > float(above):
                    print(f"| {load} | {node} | {len(samples)} | {percent:.1f} % | {kind} | {place} |")


if __name__ == "__main__":
    main()
