"""Show what a command would leave behind if it were killed after any of its steps."""

import os
import shutil
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest.mock import patch


@contextmanager
def copies_after_each_step(folder, *, counts=lambda path: True):
    """Copy `folder` after each rename or deletion of a path that `counts`, and yield the list of copies."""
    copies = []

    def copying(step):
        def copy_after(*paths, **options):
            step(*paths, **options)
            place = Path(paths[-1])
            if "dir_fd" in options and options["dir_fd"] is not None:  # `rmtree` deletes by descriptor
                place = Path(f"/proc/self/fd/{options['dir_fd']}").readlink() / place
            if place.is_relative_to(folder) and counts(place):
                copies.append(shutil.copytree(folder, folder.with_name(f"{folder.name}-{len(copies)}")))

        return copy_after

    with ExitStack() as stack:
        for name in ("rename", "replace", "unlink"):
            stack.enter_context(patch.object(os, name, copying(getattr(os, name))))
        yield copies


def put_back(copy, folder):
    """Make `folder` what it was when `copy` was taken."""
    shutil.rmtree(folder)
    copy.rename(folder)
