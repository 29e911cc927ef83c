"""Direct I/O, which moves large buffers between a drive and memory without the page cache (O_DIRECT on Linux).

It saves a copy, and the allocation of cache pages, which costs more than that copy. Begin with `transfers`, which reads
and writes; `buffers` has the aligned memory that it needs. Without direct I/O, the callers read and write as usual.
"""

from __future__ import annotations
