"""The table of all commands: each is one line here, and the module of its name in this package.

Such a module has `main`, which does the work, and EXAMPLES; where there is more to say or to type, also EXPLANATION and
`add_options`. Help, manual and completion are made of these.

After its first line, the module's docstring is for users: it has the command's JSON fields, and the details that the
help leaves out. `make reference` copies that Markdown to docs/reference/command-line.md, to which its links are
relative.
"""

from __future__ import annotations

from typing import Final

PURPOSES: Final = {
    "every day": {
        "backup": "back up folders, once or on a schedule",
        "restore": "restore a folder or a file from a snapshot",
        "snapshots": "list snapshots",
        "ls": "list stored files",
        "find": "find files by name, type, date or size, including removed files",
        "diff": "show what changed between two snapshots, or since a snapshot",
        "status": "show the health of your backups and of this node",
        "web": "open the web UI in a browser",
        "invite": "create an invite for one person",
        "recover": "recover your keys and stored files on a new computer",
    },
    "getting started": {
        "init": "create your keys and your recovery words",
        "join": "join a network with an invite, or add a host with a kit",
        "target": "manage backup targets: disks, shares, S3, SFTP and rclone",
        "resume": "restore a lost computer's folders, and resume their backups",
        "cluster": "run several nodes on this computer, to try capsa or test a program",
        "demo": "run a one-minute demonstration network on this computer",
    },
    "files": {
        "put": "store files and folders, without a snapshot or a schedule",
        "get": "fetch stored or shared files and folders",
        "mount": "mount all files and snapshots as a read-only folder",
        "info": "show where a file is stored, and how many copies it has",
        "history": "list all versions of a file",
        "snapshot": "create a snapshot of a stored folder, or of everything",
        "forget": "delete snapshots, and free the space that only they use",
        "du": "show what takes space, and how to free it",
        "free": "free the space of excluded, deleted or old files, or of a local copy",
        "share": "print a share token (cap) for a file or folder",
        "publish": "let all members read a folder, including later changes",
        "unpublish": "stop publishing a folder",
        "cp": "copy stored files and folders, without uploading them again",
        "mv": "rename or move stored files and folders",
        "rm": "move files to the bin; their space is freed later",
        "offload": "drop the local copy of files that other nodes hold",
        "bin": "list or restore removed files, or empty the bin (trash)",
        "compact": "repack stored data to free the space of removed files",
        "acknowledge": "confirm that a mass change of files was intended",
        "copies": "show or change the number of your copies, for stored files too",
        "wait": "wait until all copies exist",
        "verify": "check that all copies exist",
        "repair": "make missing copies now",
    },
    "the network": {
        "up": "run the node in the foreground",
        "stop": "stop the node",
        "restart": "restart the node",
        "service": "run the node in the background, from boot or from logon",
        "members": "list the members, their devices, and who invited whom",
        "revoke": "remove a member or a device from the network",
        "succession": "name a member who may take over as the network's leader",
        "peers": "list the network's nodes",
        "top": "show a live view of the network and its transfers",
        "balance": "compare the space that you provide with the space that you use",
        "what-if": "show which files would be lost if some nodes failed",
        "away": "announce that this computer will be offline for a while",
        "evict": "stop storing a member's data, and move it to other nodes",
        "rotate": "change the network secret, for example after a theft",
        "leave": "remove this computer from the network",
        "doctor": "diagnose problems, and suggest how to fix them",
        "support-bundle": "write a diagnostic archive that contains no secrets",
        "card": "print the contact card, which a new computer needs for recovery",
    },
    "keys": {
        "kit": "create a printable recovery kit with your words and contact card",
        "access": "manage the access keys of S3 and WebDAV clients",
        "drill": "test recovery, without changing anything",
        "unlock": "keep your keys unlocked in the running node",
        "lock": "make the running node forget your unlocked keys",
        "passphrase": "set, change or remove the passphrase that protects your keys",
    },
    "more": {
        "help": "explain a command",
        "man": "print or install the man pages",
        "completion": "print a script for shell completion",
    },
}
"""The name and one-line summary of each command, grouped by the section of the help that lists it."""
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
USUAL_COMMANDS: Final = ("init", "backup", "status", "snapshots", "restore", "recover", "put", "get", "invite", "web")
"""The commands that `capsa --help` explains. It only names the others, which `capsa help` explains, too."""
USUAL_OPTIONS: Final = {"backup": ("--to", "--daily", "--exclude", "--local-copy", "--dry-run", "--list", "--stop")}
"""For each command with many options, those that its `--help` explains. `capsa help COMMAND` explains all of them."""

POINTERS: Final = {
    "check": "'capsa verify' checks all copies, and 'capsa drill' tests recovery",
    "prune": "'capsa forget' forgets snapshots, and their space is freed automatically",
    "list": "'capsa snapshots' lists backups, and 'capsa ls' lists files",
    "extract": "'capsa restore' restores files",
    "create": "'capsa backup' backs up a folder",
    "schedule": "'capsa backup FOLDER --daily 03:00' schedules a backup, and 'capsa backup --list' lists the schedules",
    "delete": "'capsa forget' forgets snapshots, and 'capsa rm' removes files",
    "stats": "'capsa du' shows how much is stored",
    "dump": "'capsa get STORED_PATH -o -' writes a file to stdout",
    "umount": "you unmount with Ctrl-C or 'fusermount3 -u DIR'",
    "unmount": "you unmount with Ctrl-C or 'fusermount3 -u DIR'",
    "webdav": "'capsa up --dav 127.0.0.1:4751' serves WebDAV",
}
"""Hints for unknown commands that users of restic or Borg may type. Each hint names capsa's equivalent."""
OPTION_POINTERS: Final = {
    ("backup", "--stdin-from-command"): "the option is --as NAME --stdin-from COMMAND",
    ("backup", "--exclude-caches"): "folders with a CACHEDIR.TAG are excluded unless you give --caches",
    ("backup", "-x"): "the option is --one-file-system",
    ("backup", "-e"): "the option is --exclude",
    ("backup", "-n"): "the option is --dry-run",
    ("backup", "--host"): "--as gives the folder a name of its own",
    ("backup", "--tag"): "'capsa snapshot FOLDER --name NAME' makes a snapshot with a name",
    ("forget", "--path"): "the option is --prefix",
    ("restore", "--target"): "you write 'capsa restore FOLDER -o DIR'",
}
"""Hints that name capsa's equivalent of an option of restic or Borg, by command and option."""
