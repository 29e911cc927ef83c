#!/bin/sh
# Make dist/capsa-VERSION-windows-x64.exe on Linux. It needs micromamba and makensis, but not Wine.
# With COMPRESSOR=zlib in the environment, the build is a minute faster, and the installer is larger.
set -eu
cd "$(dirname "$0")/../.."
build=$PWD/build/windows
python=python=3.14 # the newest that conda-forge has for Windows

environment() { # FOLDER OPTION...
    folder=$build/$1
    shift
    [ ! -e "$folder/.complete" ] || return 0
    rm -rf "$folder"
    micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "$@"
    touch "$folder/.complete"
}
environment python --platform win-64 "$python"
environment builder "$python" pip packaging # bytecode must be compiled by the same version of Python

"$build/builder/bin/python" -I packages/windows/assemble.py "$build"
version=$(sed -n 's/^__version__ = "\(.*\)"/\1/p' src/capsa/version.py)
file=$PWD/dist/capsa-$version-windows-x64.exe
mkdir -p dist
LC_ALL=C.UTF-8 makensis -V2 -WX -DPROGRAM="$build/program" -DVERSION="$version" -DFILE="$file.new" \
    -DCOMPRESSOR="${COMPRESSOR:-lzma}" -DNUMBERS="$(echo "$version" | grep -oE '^[0-9]+\.[0-9]+\.[0-9]+').0" \
    -DSIZE_KB="$(du -sk --apparent-size "$build/program" | cut -f 1)" packages/windows/installer.nsi
mv "$file.new" "$file"
ls -sh "$file"
