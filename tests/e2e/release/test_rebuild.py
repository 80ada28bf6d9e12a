"""A second build of a release has the same bytes, provided that Debian's packages have not changed in between."""

import pytest

from harness.release import VERSION, released

# Besides the directories and the time, the modes of the source files, the time zone and the locale differ.
REBUILD = """
umask 077
mkdir "$2/source"
tar -C "$2/source" --strip-components=1 --no-same-permissions -xf "$1"
unset SOURCE_DATE_EPOCH
TZ=UTC-14 LC_ALL=C.UTF-8 TMPDIR=$2 "$2/source/packaging/release" "$2/rebuilt" "${@:3}"
"""


@pytest.mark.soak
@pytest.mark.on_disk
@pytest.mark.timeout(3600)
def test_the_source_tarball_rebuilds_every_file(world):
    sums, rebuilt = released("SHA256SUMS"), world.dir / "rebuilt"
    architectures = [path.stem.rpartition("_")[2] for path in sums.parent.glob("*.deb")]
    world.run(
        "bash", "-ec", REBUILD, "-", released(f"holdfast-{VERSION}.tar.gz"), world.dir, *architectures, timeout=None
    )
    for sbom in sums.parent.glob("*.spdx.json"):  # if a Debian package has changed, this names it
        world.run("diff", "-u", sbom, rebuilt / sbom.name)
    assert (rebuilt / "SHA256SUMS").read_text() == sums.read_text()
