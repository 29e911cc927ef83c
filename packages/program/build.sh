#!/bin/sh
# Put capsa, Python and all libraries into the folder build/program/capsa. A system needs glibc as new as this one's.
# The arguments name Pythons, of which the first one that can be packed is used.
set -eu
cd "$(dirname "$0")/../.."

# The library is looked for, because `Py_ENABLE_SHARED` is wrong where it is packaged apart from the interpreter.
can_be_packed='
import pathlib, sys, sysconfig
libraries = pathlib.Path(sysconfig.get_config_var("LIBDIR")).glob(f"libpython{sysconfig.get_python_version()}.so*")
sys.exit(sys.version_info < (3, 14) or not any(libraries))'
for python in "$@" ""; do
    if [ -z "$python" ]; then
        echo "This needs Python 3.14 or newer with its shared library. Name one: make PYTHON=/path/to/python3" >&2
        exit 1
    fi
    if "$python" -c "$can_be_packed" 2>/dev/null; then break; fi
done
# The environment is always new, because PyInstaller could pack a library that an earlier build left there.
"$python" -m venv --clear build/program/venv
build/program/venv/bin/python tools/locked_pip.py install --quiet '.[cloud,dav,fuse,grpc,iroh,keychain,lan,package,s3,ws]'
build/program/venv/bin/python -m tools.lock_check
build/program/venv/bin/pyinstaller --noconfirm --log-level ERROR \
    --distpath build/program --workpath build/program/work packages/program/capsa.spec
# Nothing but the program's own start reads these. numpy's libraries cannot be loaded once they have been stripped.
find build/program/capsa -name '*.so*' -type f ! -path '*/numpy.libs/*' -exec strip --strip-unneeded {} + 2>/dev/null || true
# Libraries of the system come with the licences of their packages.
licences=build/program/capsa/_internal/licences
mkdir -p "$licences"
cp "$("$python" -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')/LICENSE.txt" "$licences/python"
for library in build/program/capsa/_internal/lib*.so*; do
    package=$(dpkg -S "*/$(basename "$library")" 2>/dev/null | head -n 1 | cut -d : -f 1)
    [ -z "$package" ] || cp -L "/usr/share/doc/$package/copyright" "$licences/$package"
done
