"""The table of all commands: each is one line here, and the module of its name in this package.

Such a module has `main`, which does the work, and EXAMPLES; where there is more to say or to type, also EXPLANATION and
`add_options`. Help, manual and completion are made of these.
"""

from __future__ import annotations

from typing import Final

PURPOSES: Final = {
    "every day": {
        "backup": "back up folders, now or every night",
        "restore": "bring back a folder or a file as it was",
        "snapshots": "list the snapshots, which show files as they were",
        "ls": "list what is stored",
        "find": "find files by name, type, date or size, removed ones too",
        "diff": "show what changed between two snapshots, or since one",
        "status": "show this node's health",
        "web": "open this home's page in a browser",
        "invite": "make an invite for one person",
        "recover": "get your files back on a new computer",
    },
    "getting started": {
        "init": "start a new network, as its first member",
        "join": "join a network with an invite",
        "target": "keep a copy of everything on a disk, a share or in a bucket",
        "resume": "restore the folders of a lost computer, and resume their backups",
        "demo": "show a whole network on this computer, in a minute",
    },
    "files": {
        "put": "store files and folders",
        "get": "fetch files and folders",
        "mount": "show all files and snapshots in a folder",
        "info": "show where one file is stored, in how many copies",
        "history": "list all versions of one file",
        "snapshot": "keep a folder, or everything, as it is now",
        "forget": "forget snapshots, and free the space of what only they show",
        "du": "show how much is stored, and what it costs",
        "share": "print the cap of one file, which lets others read it",
        "publish": "let all members read a folder, and what you add to it",
        "unpublish": "let others read a folder no longer",
        "cp": "copy stored files and folders, without sending them again",
        "mv": "rename or move stored files and folders",
        "rm": "remove files and free their space",
        "offload": "free this disk of files that other nodes keep",
        "bin": "list or restore removed files, or free their space now",
        "compact": "get back the space of removed files that lie in packs",
        "acknowledge": "confirm that a mass change of files was intended",
        "copies": "show or change the number of your copies, for stored files too",
        "wait": "wait until all copies exist",
        "verify": "check that all copies exist",
        "repair": "make missing copies now",
    },
    "the network": {
        "up": "run this home's node, in the foreground",
        "stop": "end this home's node",
        "restart": "end this home's node and start it again",
        "service": "let the system start this home's node, and keep it running",
        "members": "list who invited whom, and everybody's devices",
        "revoke": "end the membership of a person, or the access of a device",
        "succession": "say who may take over when the founder is gone",
        "peers": "list the network's nodes",
        "top": "show the network and its transfers, live",
        "balance": "compare what you keep for others and they for you",
        "what-if": "show which files would be lost with some nodes",
        "away": "announce that this computer will be off for a while",
        "evict": "store nothing more for an owner, and move their files away",
        "rotate": "give the network a new secret, after a theft",
        "leave": "take this computer out of the network",
        "doctor": "find out what is wrong with this home, and what to do",
        "support-bundle": "write a file for a person who helps you, without secrets",
        "card": "show the network's contact card",
    },
    "keys": {
        "kit": "make a recovery page to print: words, card, and what to do",
        "access": "make, list or remove keys for programs, which come by S3 or WebDAV",
        "drill": "try a recovery, without losing anything",
        "unlock": "let the running node keep the keys unlocked",
        "lock": "let the running node forget the keys",
        "passphrase": "set, change or remove the passphrase of the keys",
    },
    "more": {
        "help": "explain a command",
        "man": "print or install the pages for man(1)",
        "completion": "print a script for shell completion",
    },
}
"""Commands by what people want, as the help lists them."""
SUMMARIES: Final = {name: summary for commands in PURPOSES.values() for name, summary in commands.items()}
FIRST_STEPS: Final = (
    ("init", "create your keys, and write down the recovery words"),
    ("backup FOLDER", "back up a folder; add --to DISK for a copy on a disk"),
    ("invite", "invite a friend to hold encrypted copies for you"),
    ("status", "check that your backups are healthy"),
    ("restore FOLDER", "restore files; add -o DIR to say where to"),
    ("recover", "get your backups back on a new computer"),
)
"""The commands that a newcomer needs, in the order of use. `capsa` prints them when it is run without a command."""
FORMER_NAMES: Final = {"meant": "acknowledge"}
"""Names of commands in earlier releases, which still work, and today's name of each."""

POINTERS: Final = {
    "check": "'capsa verify' checks all copies, and 'capsa drill' tries a recovery",
    "prune": "'capsa forget' forgets snapshots, and their space returns by itself",
    "list": "'capsa snapshots' lists backups, and 'capsa ls' files",
    "extract": "'capsa restore' brings files back",
    "create": "'capsa backup' backs up a folder",
    "delete": "'capsa forget' forgets snapshots, and 'capsa rm' removes files",
    "stats": "'capsa du' shows how much is stored",
    "dump": "'capsa get KEY -o -' writes a file to stdout",
    "umount": "a mount ends by Ctrl-C, or by 'fusermount3 -u DIR'",
    "unmount": "a mount ends by Ctrl-C, or by 'fusermount3 -u DIR'",
    "webdav": "'capsa up --dav 127.0.0.1:4751' answers WebDAV",
}
"""What users of restic and Borg type, and where that is here."""
OPTION_POINTERS: Final = {
    ("backup", "--stdin-from-command"): "it is --as NAME --stdin-from COMMAND",
    ("backup", "--host"): "--as gives the folder a name of its own",
    ("backup", "--tag"): "'capsa snapshot FOLDER --name NAME' makes a snapshot with a name",
    ("restore", "--target"): "it is 'capsa restore FOLDER -o DIR'",
}
"""The same for options, by command."""
