"""capsa's formats and decisions, as pure functions. There is no I/O here, and time and randomness are arguments.

- An owner's data: `files` turns bytes into blocks, `catalog` lists the files, and `claims` keep their blocks.
  `snapshots`, `search`, `publications`, `thumbnails`, `schedule`, `backup` and `drill` build on these.
- The network: `members` decides who belongs, `gossip` spreads what the members sign, and `peers` detects which nodes
  are online. `mesh` is for the peer-to-peer library, whose networks have no members.
- Storage: `copies` decides where blocks go and when they lack copies, and `store` what a node's disk keeps. `bucket` is
  the format of a store in an S3 bucket, and `targets` that of a backup disk or server.
- Messages: `messages` between nodes, `control` between a command and its node, and `wire` for their bytes. `xml_reader`
  parses the requests of S3 and WebDAV.
- For people: `keystore` protects the owner's keys, `health` diagnoses problems, and `text` parses and formats.
- For programs: `access` defines their access keys, and `shared_keys` stores those that all hosts accept.
  `uploads` stores their unfinished multipart uploads.
- Used by all: `ids`, `keys`, `signatures`, `encryption`, `compression`, `encoding`, `batches`, `meters`, `time_left`
  and `seeded_random`.
"""
