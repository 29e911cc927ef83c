"""The pure part of `capsa.net.Peer`: its `messages`, the signed `records` of peers, and the `directory` of those."""
