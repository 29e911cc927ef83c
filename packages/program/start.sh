#!/bin/sh
# capsa with Python in one file, for Linux. It unpacks itself where no cleaner of caches or of /tmp looks, once for each
# version: a node that runs for years reads parts of it late.
set -eu
file=$0
case $file in /*) ;; *) file=$PWD/$file ;; esac
room=${HOME:?is not set, and capsa unpacks itself there}/.local/lib/capsa
program=$room/@ID@
if [ ! -x "$program/capsa" ]; then
    mkdir -p "$room"
    draft=$(mktemp -d "$room/new.XXXXXX")
    trap 'rm -rf "$draft"' EXIT
    tail -n +@LINES@ "$file" | tar -xzf - -C "$draft" --no-same-owner
    sync -f "$draft" # a power failure must not leave half of it
    mv -T "$draft/capsa" "$program" 2>/dev/null || [ -x "$program/capsa" ] # or another process was first
    rm -rf "$draft"
    trap - EXIT
    for old in "$room"/*/; do
        old=${old%/}
        [ "$old" = "$program" ] || ls -l /proc/[0-9]*/exe 2>/dev/null | grep -qF " $old/" || rm -rf "$old"
    done
fi
_CAPSA_FILE=$file exec "$program/capsa" "$@"
