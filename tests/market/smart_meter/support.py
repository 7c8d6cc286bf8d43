"""Helpers that several test files share."""

import shutil
from hashlib import sha256

from market.smart_meter.meter import counter_path


def subject(number):
    return sha256(bytes([number])).digest()


class Backup:
    """A copy of a meter's folder, or of the folder and its counter."""

    def __init__(self, folder):
        self.folder, self.copy = folder, folder.with_name("backup")
        shutil.copytree(folder, self.copy)
        self.counter = counter_path(folder).read_bytes()

    def restore(self, *, with_counter=False):
        shutil.rmtree(self.folder)
        shutil.copytree(self.copy, self.folder)
        if with_counter:
            counter_path(self.folder).write_bytes(self.counter)
