"""A peer-to-peer library: transports, authenticated sessions, typed requests, one session a pair of nodes.

From the bottom: a transport (`base`) carries bytes, a `channel` whole messages, encrypted by `secure`; a `session`
carries calls (`rpc`), and the `pool` keeps one with each peer.
"""
