"""What a command took: its time, and what it and all nodes used meanwhile."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass

from benchmarks.figures import Unit
from benchmarks.network import Network
from benchmarks.processes import Cpu, Finished


@dataclass(frozen=True, slots=True)
class Measured:
    """A command that ended; the CPU time of it and of all nodes; the largest resident size of any of them."""

    done: Finished
    cpu: Cpu
    peak_bytes: int

    def of_bytes(self, size: int) -> dict[Unit, float]:
        """Its figures, if it was about `size` bytes of plaintext."""
        return {
            Unit.MB_PER_SECOND: size / 1e6 / self.done.seconds,
            Unit.CPU_PER_GB: self.cpu.total * 1e9 / size,
            Unit.KERNEL_PER_GB: self.cpu.system * 1e9 / size,
            Unit.RESIDENT_MB: self.peak_bytes / 1e6,
        }

    def beside_steps(self, size: int, steps: float) -> dict[Unit, float]:
        """Return `of_bytes`, and the CPU time as a multiple of `steps`: the least CPU seconds for 10⁹ bytes."""
        figures = self.of_bytes(size)
        return {Unit.STEPS: figures[Unit.CPU_PER_GB] / steps, **figures}

    def of_files(self, files: int) -> dict[Unit, float]:
        """Its figures, if it was about so many small files."""
        return {
            Unit.FILES_PER_SECOND: files / self.done.seconds,
            Unit.CPU_EACH: self.cpu.total * 1e3 / files,
            Unit.RESIDENT_MB: self.peak_bytes / 1e6,
        }


def measured(net: Network, do: Callable[[], Finished]) -> Measured:
    """Do it. Wall time is that of the whole command, from its start to its exit."""
    os.sync()  # or it would wait for what an earlier step left to be written
    for node in net.nodes:
        node.forget_peak()
    before = net.cpu
    done = do()
    cpu = net.cpu - before + done.cpu
    return Measured(done, cpu, max(done.peak_bytes, *(node.peak_bytes for node in net.nodes)))
