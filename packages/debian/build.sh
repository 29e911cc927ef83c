#!/bin/sh
# Make dist/capsa_VERSION_ARCH.deb of what `packages/program/build.sh` built. It needs no Python, and no other package.
set -eu
cd "$(dirname "$0")/../.."
here=packages/debian
root=build/debian
rm -rf "$root"
umask 022
mkdir -p "$root/DEBIAN" "$root/usr/bin" "$root/usr/lib" "$root/usr/share/doc/capsa" "$root/usr/share/man/man1" dist

cp -r build/program/capsa "$root/usr/lib/"
find "$root/usr/lib" -name '*.so*' -type f -exec chmod 644 {} +
ln -s ../lib/capsa/capsa "$root/usr/bin/capsa"
capsa=$root/usr/lib/capsa/capsa
maintainer=$(sed -n 's/^Maintainer: //p' "$here/control")
version=$(sh "$here/version.sh" "$("$capsa" --version | cut -d ' ' -f 2)")

"$capsa" man -o "$root/usr/share/man/man1" > /dev/null
gzip -9n "$root"/usr/share/man/man1/*
completion() { # SHELL FILE
    mkdir -p "$root/usr/share/$(dirname "$2")"
    "$capsa" completion "$1" > "$root/usr/share/$2"
}
completion bash bash-completion/completions/capsa
completion zsh zsh/vendor-completions/_capsa
completion fish fish/vendor_completions.d/capsa.fish
install -D -m 644 "$here/capsa.desktop" "$root/usr/share/applications/capsa.desktop"
install -D -m 644 src/capsa/frontends/http/page/favicon.svg "$root/usr/share/icons/hicolor/scalable/apps/capsa.svg"
cp "$here/copyright" CHANGELOG.md "$root/usr/share/doc/capsa/"
gzip -9n "$root/usr/share/doc/capsa/CHANGELOG.md"
gzip -9n > "$root/usr/share/doc/capsa/changelog.gz" << END
capsa ($version) unstable; urgency=medium

  * See CHANGELOG.md.gz.

 -- $maintainer  $(git log -1 --format=%cd --date=rfc)
END
mkdir -p "$root/usr/share/lintian/overrides"
cp "$here/lintian-overrides" "$root/usr/share/lintian/overrides/capsa"

cp "$here/postinst" "$here/prerm" "$root/DEBIAN/"
(cd "$root" && find usr -type f -exec md5sum {} +) > "$root/DEBIAN/md5sums"
arch=$(dpkg --print-architecture)
glibc=$(grep -rhoaE 'GLIBC_2\.[0-9]+' "$root/usr/lib" | sort -uV | tail -1 | cut -d _ -f 2)
sed -e "s/@VERSION@/$version/" -e "s/@ARCH@/$arch/" -e "s/@GLIBC@/$glibc/" \
    -e "s/@SIZE@/$(du -sk "$root/usr" | cut -f 1)/" "$here/control" > "$root/DEBIAN/control"
dpkg-deb --root-owner-group -Zgzip --build "$root" "dist/capsa_${version}_$arch.deb"
