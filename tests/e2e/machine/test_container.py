"""The entry point of the container image, without a container. deploy/test_helm.py runs it in pods."""

import re

from harness import BUILD, SOURCES, wait_for

START = SOURCES / "packaging/container/start"


def test_three_containers_form_a_cluster_and_one_that_ends_comes_back(world):
    """Each gets the variables that the Helm chart sets, and is probed as there: with TLS, and without a login."""
    cluster = world.cluster(http="tls", start=False)
    for node in cluster:
        raft = node.config["raft"]
        ports = " ".join(address.split(":")[1] for address in (node.address, node.raft_address, node.http_address))
        node.socket = node.dir / "holdfast.sock"
        node.wrapper = [  # START ignores its arguments, and writes a configuration of its own
            "env",
            f"HOLDFAST_ID={node.id}",
            f"HOLDFAST_CLUSTER={raft['initial_cluster']}",
            f"HOLDFAST_PORTS={ports}",
            f"HOLDFAST_SECRET_FILE={raft['secret_file']}",
            f"HOLDFAST_DATA={node.dir}/data",
            f"HOLDFAST_RUN={node.dir}",
            f"HOLDFAST_SITE=Zone-{node.id}",
            "HOLDFAST_ADVERTISE=localhost:1 localhost:2 localhost:3",
            f"HOLDFAST_PROGRAM={BUILD}/holdfastd",
            START,
        ]
    cluster.start()
    wait_for(
        lambda: [node.get(path).status for node in cluster for path in ("/livez", "/readyz", "/voter")], [200] * 9, 20
    )
    wait_for(lambda: [member["site"] for member in cluster[1].json("member", "list")], ["zone-1", "zone-2", "zone-3"])
    wait_for(
        lambda: [node["client_address"] for node in cluster[1].json("member", "list")],
        [f"localhost:{n}" for n in (1, 2, 3)],
    )

    cluster[2].stop()
    cluster[2].start()
    wait_for(
        lambda: sorted(member["state"] for member in cluster[1].json("member", "list")),
        ["follower", "follower", "leader"],
        30,
    )


def test_a_container_without_members_names_what_is_missing(world):
    result = world.run("env", "-u", "HOLDFAST_CLUSTER", START, check=False)
    assert result.status and re.search("HOLDFAST_CLUSTER.*1@holdfast-0", result.err)
