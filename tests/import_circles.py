"""Contracts for import-linter: no module or package imports itself by way of others, not even within a function."""

from __future__ import annotations

from collections import defaultdict
from graphlib import CycleError, TopologicalSorter

from importlinter import Contract, ContractCheck, output


class NoCircles(Contract):
    def unit_of(self, module):
        return module

    def check(self, graph, verbose):
        imports = defaultdict(set)
        for module in sorted(graph.modules):
            unit = self.unit_of(module)
            imports[unit] |= set(map(self.unit_of, graph.find_modules_directly_imported_by(module))) - {unit}
        try:
            TopologicalSorter({unit: sorted(others) for unit, others in imports.items()}).prepare()
        except CycleError as error:
            return ContractCheck(kept=False, metadata={"circle": error.args[1][::-1]})
        return ContractCheck(kept=True)

    def render_broken_contract(self, check):
        output.print_error(" -> ".join(check.metadata["circle"]))
        output.print_error("Pass in what the lower module needs, or move it below both.", bold=False)


class NoPackageCircles(NoCircles):
    """The same for the packages of each layer. A `__main__` is a program, which nothing imports."""

    def unit_of(self, module):
        return module if module.endswith(".__main__") else ".".join(module.split(".")[:3])
