"""Have the router forward a port: find the `gateway`, and ask it by `pcp` (with NAT-PMP) or `upnp`, over a `link`.

No library does this here. None on PyPI that is kept speaks PCP; miniupnpc lacks wheels for current Pythons, and its
binding has no pinholes; async-upnp-client takes 14 MB of memory.
"""
