"""Where the programs are: ours, the servers, and those of third parties."""
import functools
import os
import shutil
import subprocess
from pathlib import Path

import pytest

E2E = Path(__file__).resolve().parent.parent
SOURCES = E2E.parent.parent
BUILD = Path(os.environ.get("BUILD", ".")).resolve()


def built(name):
    if not os.access(BUILD / name, os.X_OK):
        pytest.fail(f"{BUILD / name} is missing: run make, and run the tests in the build directory "
                    "or with BUILD=DIR", pytrace=False)
    return BUILD / name


@functools.lru_cache(maxsize=None)
def fetch(name):
    """Returns the directory in the cache, or None and the reason."""
    for arguments in ([name], ["--path", name]):
        done = subprocess.run([E2E / "servers/fetch", *arguments], capture_output=True, text=True)
        if done.returncode:
            assert done.returncode == 3, done.stderr
            return None, done.stderr.strip()
    return Path(done.stdout.strip()), None


def need(name):
    """Returns the directory of a server or program that servers/fetch knows, or skips the test.

    Where CI is set, the test fails instead, unless the server only comes through a missing micromamba.
    """
    home, reason = fetch(name)
    if home:
        return home
    optional = name.startswith(("mysql-5", "mysql-8", "minio", "kubernetes")) and not shutil.which("micromamba")
    if os.environ.get("CI") and not optional:
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


def need_program(name, *trial):
    """Skips the test unless this program of the machine is there, and succeeds with the arguments `trial`."""
    if not shutil.which(name):
        pytest.skip(f"{name} is not installed")
    if trial:
        done = subprocess.run([name, *trial], stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode:
            pytest.skip(f"{name} cannot run here: {done.stderr.strip()[:200]}")


def clients_cache():
    """The directory beside the servers in which connectors are kept."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "holdfast/servers"
    return Path(os.environ.get("HOLDFAST_SERVERS") or cache) / "clients"


def need_npm(package):
    """Installs NAME@VERSION beside the servers, or skips the test. Returns the environment in which node finds it."""
    need_program("node", "--version")
    need_program("npm")
    name = package.rpartition("@")[0]
    home = clients_cache() / "npm" / name
    if not (home / "node_modules" / name).is_dir():
        home.mkdir(parents=True, exist_ok=True)
        if subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", home, package],
                          stdin=subprocess.DEVNULL, capture_output=True).returncode:
            pytest.skip(f"npm cannot get {package} here")
    return {"NODE_PATH": str(home / "node_modules")}
