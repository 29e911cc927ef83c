"""How far `make test` is, in one line; whoever asks for more or less (-v, -q) gets what pytest shows."""

from __future__ import annotations

import pytest

_STEPS = 10
"""Lines in all where there is no terminal, whose line can be written again."""


class Progress:
    """A line that counts, and one for each test that fails, as soon as it does."""

    def __init__(self, reporter: pytest.TerminalReporter) -> None:
        self._reporter = reporter
        self._session: pytest.Session | None = None
        self._done = 0
        self._failed = 0
        self._told = 0
        self._over = False

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        self._session = session

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        """What it counts as, without the letter that pytest would write; the summary at the end is pytest's."""
        if self._over:
            return None
        if report.when == "call" or report.skipped:
            return report.outcome, "", ""
        return "error" if report.failed else "", "", ""

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._failed += 1
            self._reporter.ensure_newline()
            self._reporter.write_line(f"FAILED {report.nodeid}", red=True)
        if report.when == "teardown":
            self._done += 1
            self._tell()

    @pytest.hookimpl(tryfirst=True)
    def pytest_terminal_summary(self) -> None:
        self._over = True

    def _tell(self) -> None:
        assert self._session is not None
        everything = max(self._session.testscollected, self._done)
        share = self._done / everything
        line = f"{self._done} of {everything} tests, {share:.0%}, {self._failed} failed"
        if self._reporter.isatty:
            self._reporter.rewrite(line, erase=True)
        elif int(share * _STEPS) > self._told:
            self._told = int(share * _STEPS)
            self._reporter.write_line(line)
