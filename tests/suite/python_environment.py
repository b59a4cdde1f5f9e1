"""Virtual environments for the client libraries from PyPI."""

import importlib.util
import os
import pathlib
import subprocess
import venv


def create_environment(folder: pathlib.Path) -> None:
    """Creates an environment with pip. Debian's Python has no `ensurepip`, so tests/run unpacks a wheel of pip."""
    if importlib.util.find_spec("ensurepip"):
        venv.create(folder, with_pip=True)
        return
    wheel = next(pathlib.Path(os.environ.get("UNPACKED", "/")).glob("usr/share/python-wheels/pip-*.whl"), None)
    if not wheel:
        raise SystemExit("no pip: install python3-venv, or use `tests/run with`")
    venv.create(folder)
    subprocess.run([folder / "bin/python", wheel / "pip", "install", "-q", "--no-index", wheel], check=True)
