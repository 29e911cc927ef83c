"""The catalog: an owner's ordered map from keys to file versions, an immutable tree of pages for each device.

`entries` has what a catalog holds, `pages` the nodes of its tree; `update` writes one tree, `scan` reads one, and
`view` reads the union of all devices' trees, and `live` its current keys. Functions that need pages are `Steps`
generators: they yield where a page is, are sent that page, and return their result.

May use, of the packages beside it: `files`, `members`, `text`.
"""
