from holdfast import Client
from holdfast.testing import LocalCluster
from meter import use


def test_a_call_counts_once_across_the_loss_of_a_node(holdfast_cluster: LocalCluster) -> None:
    with Client(holdfast_cluster.urls) as client:
        assert use("acme", "1", 70, client) == 70
        holdfast_cluster.nodes[0].kill()
        assert use("acme", "1", 70, client) == 70
        assert use("acme", "2", 30, client) == 100
