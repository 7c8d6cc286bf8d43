"""What the tests of releases share."""

import pytest

from tests.releases.installations import LAST_RELEASE, export


@pytest.fixture(scope="session")
def last_release(tmp_path_factory):
    """Return a folder with the files of the last release."""
    return export(LAST_RELEASE, tmp_path_factory.mktemp(LAST_RELEASE))
