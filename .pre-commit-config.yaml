# What `make check` says, for the files of a commit. The tools are those of .venv: run `make check` once first.
repos:
  - repo: local
    hooks:
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --force-exclude
        language: system
        types_or: [python, pyi]
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --fix --force-exclude
        language: system
        types_or: [python, pyi]
      - id: mypy
        name: mypy --strict, on src
        entry: .venv/bin/mypy
        language: system
        types_or: [python, pyi]
        pass_filenames: false
