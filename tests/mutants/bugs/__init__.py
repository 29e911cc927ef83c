"""All planted bugs."""

from __future__ import annotations

from typing import Final

from tests.mutants.bugs.client import CLIENT
from tests.mutants.bugs.disk import DISK
from tests.mutants.bugs.lifecycle import LIFECYCLE
from tests.mutants.bugs.members import MEMBERS
from tests.mutants.bugs.node import NODE
from tests.mutants.bugs.packs import PACKS
from tests.mutants.bugs.secrets import SECRETS
from tests.mutants.bugs.servers import SERVERS
from tests.mutants.bugs.snapshots import SNAPSHOTS
from tests.mutants.bugs.targets import TARGETS
from tests.mutants.bugs.years import YEARS
from tests.mutants.mutant import Mutant

BUGS: Final[tuple[Mutant, ...]] = (
    *DISK,
    *SECRETS,
    *NODE,
    *CLIENT,
    *MEMBERS,
    *SNAPSHOTS,
    *PACKS,
    *YEARS,
    *TARGETS,
    *SERVERS,
    *LIFECYCLE,
)
