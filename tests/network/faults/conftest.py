import pytest

from tests.network.faults.examination import Examiner
from tests.network.faults.links import Links
from tests.network.faults.network import Network

SNAPSHOT_EVERY = 20


@pytest.fixture(scope="module")
def make_network(engine_program, tmp_path_factory):
    """Make networks that are gone, with all their processes, when the module's tests are done."""
    made = []

    def make(**parameters):
        made.append(Network(tmp_path_factory.mktemp("network") / "n", **parameters))
        return made[-1]

    yield make
    for network in made:
        network.close()


@pytest.fixture(scope="package")
def _shared_by_modules(engine_program, tmp_path_factory):
    network = Network(tmp_path_factory.mktemp("network") / "n", snapshot_every_blocks=SNAPSHOT_EVERY)
    links = Links(network.nodes[-1], network.nodes[:-1])
    yield Examiner(network), links
    links.close()


@pytest.fixture(scope="module")
def shared(_shared_by_modules):
    """The examiner of the network that most tests share, and the wires of its last node.

    It keeps its chain for later modules, but does not run beside those that have their own network.
    """
    yield _shared_by_modules
    examiner, _ = _shared_by_modules
    examiner.network.close()


@pytest.fixture
def examiner(shared):
    """Who examines the network that most tests share; a test that has one of its own says so."""
    return shared[0]


@pytest.fixture
def links(shared):
    return shared[1]


@pytest.fixture
def network(examiner, links):
    """A network that is whole, whatever the test before has left of it."""
    links.mend()
    return examiner.network.start()
