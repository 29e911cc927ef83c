"""Ask the local router to forward a port, by PCP, NAT-PMP or UPnP.

`gateway` finds the router, `link` exchanges datagrams and HTTP requests with it, `pcp` and `upnp` implement the
protocols, and `mapping` keeps a port mapping alive.

No library is used. No maintained package on PyPI speaks PCP; miniupnpc lacks wheels for current Pythons, and its
binding has no pinholes; async-upnp-client takes 14 MB of memory.
"""
