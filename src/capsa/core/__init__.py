"""Formats and decisions as pure functions: time and entropy are arguments. No I/O, no clock, no randomness.

- An owner's data: `files` turns bytes into blocks, `catalog` lists them, `claims` keep them; `snapshots`, `search`,
  `conflicts`, `publications`, `thumbnails`, `schedule`, `backup` and `drill` build on these.
- The network: `members` says who belongs, `gossip` spreads what they sign, `peers` judges which nodes are there.
  `mesh` is for the peer-to-peer library, whose networks have no members.
- Storing: `copies` decides where blocks go and when they lack copies, `store` what a node's disk keeps, `bucket`
  how that lies in an object store.
- Messages: `messages` between nodes, `control` between a command and its node, `wire` for their bytes;
  `xml_reader` for the requests of S3 and WebDAV.
- For people: `keystore` guards the owner's keys, `health` diagnoses, `text` parses and formats.
- Used by all: `ids`, `keys`, `signatures`, `encryption`, `compression`, `encoding`, `batches`, `meters`,
  `time_left` and `lots`.
"""
