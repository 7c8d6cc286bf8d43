"""What the tests of releases share."""

from functools import cache

import pytest

from tests.releases.installations import LAST_RELEASE, close_fork_servers, export


@pytest.fixture(scope="package", autouse=True)
def _fork_servers():
    yield
    close_fork_servers()


@pytest.fixture(scope="session")
def exported(tmp_path_factory):
    """Return a function that gives a release's files. Each further copy would compile the solver again."""
    return cache(lambda commit: export(commit, tmp_path_factory.mktemp(commit)))


@pytest.fixture(scope="session")
def last_release(exported):
    """Return a folder with the files of the last release."""
    return exported(LAST_RELEASE)
