# The README's commands. A machine needs Python 3.14 or newer, make and sh; the rest goes into .venv.

# The first Python that will do; `make test PYTHON=/path/to/python3` chooses another.
PYTHONS = python3.15 python3 python3.14
WILL_DO = -c 'import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 14))' 2>/dev/null
PYTHON = $(shell for python in $(PYTHONS); do if $$python $(WILL_DO); then echo $$python; break; fi; done)

# More for what is run, as in `make test FLAGS='-x tests/core'`, `make torture FLAGS='--seed 7'` and `make bench
# FLAGS=--record`.
FLAGS =

# One worker for each core that this process may use; `make test WORKERS=1` leaves the others free.
WORKERS = $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
PARALLEL = -n $(WORKERS) --dist worksteal

# A test of `.ci/run` takes seconds. One that hangs is ended after five minutes, and fails with the stacks of its threads.
WATCHDOG = -o faulthandler_timeout=300 -o faulthandler_exit_on_timeout=true

# Each part of `make big` records its tests that have passed. With RESUME=1, it leaves these out.
# A run with FLAGS, such as one that repeats a failed test, has its own journal and spares that of the whole run.
RESUME =
JOURNALS = .venv/passed-*.tsv
JOURNAL = .venv/passed-$@$(if $(FLAGS),-with-flags).tsv
FORGET = $(if $(filter 1 yes true,$(RESUME)),:,rm -f)

# `make test-changed` looks at the changes since this commit, and follows so many imports from a changed module.
SINCE = HEAD
DEPTH = 2

# Installs the versions in the lock file, constraints.txt.
INSTALL = .venv/bin/python tools/locked_pip.py install --quiet

# Where PYTHONDONTWRITEBYTECODE is set, each command would compile all it needs: 0.4 s, and 10 s for all tests.
COMPILE = .venv/bin/python -m compileall -q src/capsa
export PYTHONDONTWRITEBYTECODE =

.PHONY: run demo test gate safety steady test-all test-changed test-costs new-journals check big big-machines big-torture big-frontends long \
	torture mutants bench curves bench-real bench-store deb single-file program windows test-windows reference docs lock clean

# A plain `make` runs the demo, which leaves no process behind.
.DEFAULT_GOAL = demo

# Starts a local cluster, which keeps running, and prints the commands to try. FLAGS='--nodes 6 --dir ~/lab' changes it.
run: .venv/.installed
	@.venv/bin/capsa cluster start $(FLAGS)

demo: .venv/.installed
	@.venv/bin/capsa demo

test: .venv/.installed-dev
	@.venv/bin/pytest $(PARALLEL) $(WATCHDOG) $(FLAGS)

# What `.ci/run` tries besides `make test`.
gate: .venv/.installed-dev
	@.venv/bin/pytest -m "safety or ((gate or steady) and not full and not big and not long)" $(PARALLEL) $(WATCHDOG) $(FLAGS)

# The part of `make gate` that guards stored and local data.
safety: .venv/.installed-dev
	@.venv/bin/pytest -m safety $(PARALLEL) $(WATCHDOG) $(FLAGS)

steady: .venv/.installed-dev
	@.venv/bin/python -m tests.running.steady $(WATCHDOG) $(FLAGS)

test-all: .venv/.installed-dev
	@$(FORGET) $(JOURNAL)
	@.venv/bin/pytest --journal=$(JOURNAL) -m "safety or (not big and not long)" $(PARALLEL) $(FLAGS)

test-changed: .venv/.installed-dev
	@.venv/bin/python -m tests.running.changed --since '$(SINCE)' --depth $(DEPTH) -m "safety or (not big and not long)" $(PARALLEL) $(FLAGS)

test-costs: .venv/.installed-dev
	@.venv/bin/python -m tests.running.costs $(JOURNALS)

check: .venv/.installed-dev
	@.venv/bin/ruff format --check .
	@.venv/bin/ruff check .
	@printf '%s\n' linux win32 darwin | xargs -P 3 -I SYSTEM .venv/bin/mypy --platform SYSTEM --cache-dir .mypy_cache/SYSTEM
	@.venv/bin/lint-imports
	@DENO_NO_UPDATE_CHECK=1 .venv/bin/deno lint --quiet --no-config --rules-include=eqeqeq --rules-exclude=no-window \
		src/capsa/frontends/http/page

# Rewrites the generated parts of docs/reference, and the type stub of the blocking client.
reference: .venv/.installed-dev
	@.venv/bin/python -m tools.manual.reference
	@.venv/bin/python -m tools.manual.client_stub
	@.venv/bin/ruff check --quiet --select I --fix src/capsa/api/blocking/methods.pyi
	@.venv/bin/ruff format --quiet src/capsa/api/blocking/methods.pyi

# Builds the manual's site in build/docs/html, and fails on a broken link.
docs: .venv/.installed-docs
	@.venv/bin/python -m tools.manual.site

big: new-journals test-all big-machines big-torture big-frontends

# A part that is never reached must not keep the journal of an earlier run.
new-journals:
	@$(FORGET) $(JOURNALS)

big-machines: .venv/.installed-dev
	@$(FORGET) $(JOURNAL)
	@.venv/bin/pytest --journal=$(JOURNAL) -m "big and not long" tests/big $(FLAGS)

big-torture: .venv/.installed-dev
	@$(FORGET) $(JOURNAL)
	@.venv/bin/pytest --journal=$(JOURNAL) -m "big and not long" tests/torture $(FLAGS)

big-frontends: .venv/.installed-dev
	@$(FORGET) $(JOURNAL)
	@.venv/bin/pytest --journal=$(JOURNAL) -m "big and not long" --ignore tests/big --ignore tests/torture $(FLAGS)

long: .venv/.installed-dev
	@$(INSTALL) --only-binary atheris --editable '.[fuzz]' || \
		echo "atheris has no wheel for this machine: the fuzz targets are fed by chance instead."
	@.venv/bin/pytest -m long $(PARALLEL) $(FLAGS)

torture: .venv/.installed-dev
	@.venv/bin/python -m tests.torture $(FLAGS)

mutants: .venv/.installed-dev
	@.venv/bin/python -m tests.mutants.search $(FLAGS)

bench: .venv/.installed-dev
	@.venv/bin/python -m benchmarks $(FLAGS)

curves: .venv/.installed-dev
	@$(INSTALL) --editable '.[bench]'
	@.venv/bin/python -m benchmarks.curves $(FLAGS)

bench-real: .venv/.installed-dev
	@.venv/bin/python -m benchmarks.real $(FLAGS)

bench-store: .venv/.installed-dev
	@.venv/bin/python -m benchmarks.store

deb: program
	@packages/debian/build.sh

single-file: program
	@packages/program/single_file.sh

# The installer for Windows, which is built on Linux.
windows:
	@.ci/install installer
	@packages/windows/build.sh

# Runs the installed program and the portable tests under Wine. This is neither part of `.ci/run` nor of `make big`.
test-windows:
	@.ci/install wine
	@$(MAKE) --no-print-directory .venv/.installed-dev windows
	@build/windows/builder/bin/python -I packages/windows/assemble.py --tester build/windows
	@unshare --map-root-user --net .venv/bin/pytest -m big --refuse-skips tests/wine $(FLAGS)

# Capsa with Python and all libraries, in a folder: both packages are made of it.
program:
	@packages/program/build.sh $(if $(filter command line,$(origin PYTHON)),"$(PYTHON)",$(PYTHONS))

# Renews the lock file with the newest versions that pyproject.toml allows, for all systems and versions of Python.
# FLAGS=--no-upgrade changes only what pyproject.toml requires, and FLAGS='--upgrade-package NAME' renews one package.
# uv's own header would repeat its command line, which can name a private index.
lock: | .venv/bin/python
	@$(INSTALL) uv
	@.venv/bin/uv pip compile pyproject.toml --all-extras --group build --group windows-installer --group lock \
		--universal --python .venv/bin/python --python-version 3.14 --custom-compile-command 'make lock' \
		--quiet --output-file constraints.txt $(or $(FLAGS),--upgrade)
	@$(INSTALL) uv # the lock file may now have another version of it

clean:
	rm -rf .venv .hypothesis .import_linter_cache .mypy_cache .pytest_cache .ruff_cache build dist

.venv/.installed: pyproject.toml constraints.txt | .venv/bin/python
	@echo "Installing capsa into .venv ..."
	@$(INSTALL) --editable .
	@$(COMPILE)
	@touch $@

.venv/.installed-dev: pyproject.toml constraints.txt | .venv/bin/python
	@echo "Installing capsa and its development tools into .venv ..."
	@$(INSTALL) --editable '.[dev]'
	@$(COMPILE)
	@touch .venv/.installed $@

.venv/.installed-docs: pyproject.toml constraints.txt | .venv/bin/python
	@echo "Installing the tools for the manual into .venv ..."
	@$(INSTALL) --editable '.[docs]'
	@touch $@

.venv/bin/python:
	@$(or $(PYTHON),false) $(WILL_DO) || { \
		echo "capsa needs Python 3.14 or newer with its venv module: install it, for example with" \
			"'uv python install 3.15', or name it with 'make PYTHON=/path/to/python3'." >&2; exit 1; }
	@$(PYTHON) -m venv --clear .venv
