"""Reads a recording of `perf record --call-graph dwarf`, and finds the Tokio task of each sample.

Tokio keeps the running task's id in a thread-local. glibc puts a thread's thread-locals just above its stack, so perf's
copy of the stack includes them, unless the stack is deeper than 64 KiB or belongs to the main thread.
"""

import re
import struct
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass

RECORD_SAMPLE = 9
# Bits of `sample_type` in perf_event_open(2): ADDR, ID, CPU, PERIOD and STREAM_ID each add a word after the time.
OPTIONAL_WORDS = 0x3C8
STACK_POINTER_REGISTER = 7
CONTROL_BLOCK_ALIGNMENT = 64

# A thread's id, and a time in nanoseconds.
Key = tuple[int, int]


@dataclass(frozen=True)
class Sample:
    process: int
    thread: int
    thread_name: str
    task: int | None
    # Outermost first.
    functions: list[str]


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, errors="replace")


def locate_context(binary: str) -> tuple[int, int]:
    """The distance of Tokio's thread-local `CONTEXT` below the thread pointer, and its size."""
    symbol = re.search(r"\n(\w+) (\w+) [bBdD] \S*5tokio7runtime7context7CONTEXT", output("nm", "-pS", binary))
    segment = re.search(r" TLS(?: +\w+){4} +(\w+) +\w+ +(\w+)", output("readelf", "-lW", binary))
    if not symbol or not segment:
        sys.exit(f"{binary} has no symbol for Tokio's context. Use a build that is not stripped.")
    offset, size, total, alignment = (int(it, 16) for it in symbol.groups() + segment.groups())
    return total + -total % alignment - offset, size


def read_stacks(recording: str) -> Iterator[tuple[Key, int, memoryview]]:
    """Each sample's stack pointer, and the words from there up. `perf script` cannot print them."""
    with open(recording, "rb") as file:
        attributes, _, start, length = struct.unpack("24x4Q", file.read(56))
        file.seek(attributes)
        sample_type, register_mask = struct.unpack("24xQ48xQ", file.read(88))
        chain = 3 + (sample_type & OPTIONAL_WORDS).bit_count()
        file.seek(start)
        while file.tell() < start + length:
            kind, size = struct.unpack("I2xH", file.read(8))
            record = file.read(size - 8)
            if kind != RECORD_SAMPLE:
                continue
            words = memoryview(record).cast("Q")
            abi = chain + 1 + words[chain]
            if words[abi]:
                stack = abi + 2 + register_mask.bit_count()
                copied = words[stack + words[stack - 1] // 8] // 8
                yield (words[1] >> 32, words[2]), words[abi + 1 + STACK_POINTER_REGISTER], words[stack : stack + copied]


def read_tasks(binary: str, recording: str) -> dict[Key, int]:
    distance, size = locate_context(binary)
    contexts = {}
    for key, pointer, stack in read_stacks(recording):
        # The thread pointer addresses a control block whose first and third words point to itself.
        for at in reversed(
            range(-pointer % CONTROL_BLOCK_ALIGNMENT // 8, len(stack) - 2, CONTROL_BLOCK_ALIGNMENT // 8)
        ):
            if stack[at] == stack[at + 2] == pointer + 8 * at and 8 * at >= distance:
                contexts[key] = stack[at - distance // 8 :][: size // 8].tolist()
                break
    if not contexts:
        sys.exit("No sample includes a thread's thread-locals. This needs x86-64 with glibc.")
    # The compiler chooses the order of the fields. The task's id is the small number that varies most within threads.
    small = [at for at in range(size // 8) if all(it[at] < 1 << 32 for it in contexts.values())]
    field = max(small, key=lambda at: len({(thread, it[at]) for (thread, _), it in contexts.items()}))
    return {key: it[field] for key, it in contexts.items()}


def read_samples(binary: str, recording: str) -> Iterator[Sample]:
    tasks = read_tasks(binary, recording)
    text = output("perf", "script", "--input", recording, "--ns", "--no-inline", "--fields=comm,pid,tid,time,ip,sym")
    text = re.sub(r"::\{\{closure\}\}|::<impl [\w:]+>", "", text)
    for name, process, thread, time, frames in re.findall(
        r"(?m)^(\S.*?) +(\d+)/(\d+) +([\d.]+):.*\n((?:\t.*\n)*)", text
    ):
        functions = [it.split(maxsplit=1)[-1] for it in reversed(frames.splitlines())]
        yield Sample(int(process), int(thread), name, tasks.get((int(thread), int(time.replace(".", "")))), functions)
