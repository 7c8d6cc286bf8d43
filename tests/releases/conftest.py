"""What the tests of releases share."""

import pytest

from tests.releases.installations import LAST_RELEASE, close_fork_servers, export


@pytest.fixture(scope="package", autouse=True)
def _fork_servers():
    yield
    close_fork_servers()


@pytest.fixture(scope="session")
def last_release(tmp_path_factory):
    """Return a folder with the files of the last release."""
    return export(LAST_RELEASE, tmp_path_factory.mktemp(LAST_RELEASE))
