"""The sender's logo, scaled once to the size at which letters print it."""

import io
import warnings
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import numpy as np

from market.billing.bills.key import BillingError
from market.billing.customers import Utility
from wattloom.messages import Message

if TYPE_CHECKING:
    from PIL import Image

MAX_LOGO_BYTES: Final = 1 << 20
MAX_LOGO_PIXELS: Final = 4_000
"""The longest side of a logo."""

BOX_MM: Final = 60, 22
"""Width and height of the area that a logo is fitted into."""

PIXELS_PER_MM: Final = 12


class Logo(NamedTuple):
    """A logo on a white background. It is a JPEG, which goes into each PDF without being encoded again."""

    jpeg: bytes
    width_mm: float
    height_mm: float
    suffix: str
    """The usual end of the original file's name."""


class BadLogo(BillingError):
    """A file cannot be used as a logo; the message names the remedy."""


@lru_cache(maxsize=2)
def make_logo(content: bytes) -> Logo:
    """Return the logo in a PNG or JPEG file. May raise `BadLogo`."""
    from PIL import Image, ImageOps  # loads slowly

    if len(content) > MAX_LOGO_BYTES:
        raise BadLogo("the logo is larger than 1 MB; save a smaller copy")
    try:
        with warnings.catch_warnings(action="ignore", category=Image.DecompressionBombWarning):
            original = Image.open(io.BytesIO(content), formats=("PNG", "JPEG"))
        if max(original.size) > MAX_LOGO_PIXELS:
            raise BadLogo("the logo has more than 4,000 pixels on a side; save a smaller copy")
        image = _in_8_bits(ImageOps.exif_transpose(original)).convert("RGBA")
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError) as error:
        raise BadLogo(
            "the logo is not a readable PNG or JPEG file; save it in one of these formats"
        ) from error
    mm_per_pixel = min(BOX_MM[0] / image.width, BOX_MM[1] / image.height)
    width_mm, height_mm = image.width * mm_per_pixel, image.height * mm_per_pixel
    image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image).convert("RGB")
    image.thumbnail((BOX_MM[0] * PIXELS_PER_MM, BOX_MM[1] * PIXELS_PER_MM))
    image.save(jpeg := io.BytesIO(), "JPEG", quality=92, subsampling=0)
    return Logo(jpeg.getvalue(), width_mm, height_mm, ".png" if original.format == "PNG" else ".jpg")


def _in_8_bits(image: "Image.Image") -> "Image.Image":
    """Scale a 16-bit greyscale picture, whose values Pillow's `convert` would clip to white."""
    from PIL import Image  # as above

    if not image.mode.startswith("I"):
        return image
    values = np.asarray(image)
    opacity = np.where(values == image.info.get("transparency", -1), 0, 255)
    return Image.fromarray(np.dstack([values >> 8, opacity]).astype(np.uint8))


def logo_of(utility: Utility, folder: Path) -> Logo | None:
    """Return a sender's logo from the folder of `customers.yaml`; None if it has none that can be used.

    A damaged picture must not stop the invoices, so callers report it with `logo_warnings`.
    """
    with suppress(BadLogo):
        return _read(folder / utility.logo) if utility.logo else None
    return None


def logo_warnings(utility: Utility, folder: Path) -> list[Message]:
    """Return a warning if a sender names a logo that cannot be used."""
    try:
        if utility.logo:
            _read(folder / utility.logo)
    except BadLogo as error:
        return [
            Message(
                "%(logo)s: %(reason)s; until then, documents have no logo", logo=utility.logo, reason=error
            )
        ]
    return []


def _read(file: Path) -> Logo:
    try:
        with file.open("rb") as content:
            return make_logo(content.read(MAX_LOGO_BYTES + 1))
    except OSError as error:
        raise BadLogo("the logo cannot be read; put the file beside customers.yaml") from error
