from contextlib import closing

import pytest

from tests.network.crash.storage import build_shim
from tests.network.crash.trial import Trial, Victims


@pytest.fixture(scope="session")
def shim(tmp_path_factory):
    return build_shim(tmp_path_factory.mktemp("shim"))


@pytest.fixture(scope="package")
def victims():
    with closing(Victims()) as victims:
        yield victims


@pytest.fixture
def make_trial(tmp_path, victims):
    return lambda seed: Trial(tmp_path, seed, victims)
