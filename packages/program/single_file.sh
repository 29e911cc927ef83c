#!/bin/sh
# Make dist/capsa-linux-ARCH of what `build.sh` built: `start.sh`, and behind it a packed archive.
#
# PyInstaller's own single file unpacks 100 MB into /tmp at each start, which takes a second or two, and which systems
# delete there after some days, while the node still runs.
set -eu
cd "$(dirname "$0")/../.."
archive=build/program/capsa.tar.gz
tar -C build/program --sort=name --owner=0 --group=0 --numeric-owner -cf - capsa | gzip -9n > "$archive"
id=$(sha256sum "$archive" | cut -c 1-16)
lines=$(($(wc -l < packages/program/start.sh) + 1))
file=dist/capsa-linux-$(uname -m)
mkdir -p dist
{ sed -e "s/@ID@/$id/" -e "s/@LINES@/$lines/" packages/program/start.sh; cat "$archive"; } > "$file.new"
chmod 755 "$file.new"
mv "$file.new" "$file"
rm "$archive"
ls -sh "$file"
