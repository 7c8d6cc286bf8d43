"""A process that signs receipts until it is killed: FOLDER EPOCH FIRST [STEP].

With a step it kills itself there, at the first receipt: `counter` when the key is used up in the folder and
the counter does not know it yet, `sign` when both know and the key is about to sign.
"""

import os
import signal
import sys
from hashlib import sha256
from itertools import count
from pathlib import Path

from identity.existence.signers import OpenSslSigner
from market.smart_meter.meter import Meter
from market.smart_meter.store import RollbackCounter


def die(*_: object) -> None:
    os.kill(os.getpid(), signal.SIGKILL)


def main() -> None:
    folder, epoch, first, *step = sys.argv[1:]
    with Meter(Path(folder)) as meter:
        if step == ["counter"]:
            RollbackCounter.write = die
        if step == ["sign"]:
            OpenSslSigner.sign = die
        for number in count(int(first)):
            subject = sha256(str(number).encode()).digest()
            receipt = meter.receipt(
                epoch=int(epoch), subject=subject, energy_wh=number, received=range(10**10)
            )
            sys.stdout.write(f"{sha256(receipt.public_key).hexdigest()} {number}\n")
            sys.stdout.flush()


main()
