"""Fill in the forms of tariffs as a browser would."""

import html
import re
from contextlib import closing, contextmanager

from werkzeug.datastructures import MultiDict

from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.users.user_accounts import Accounts


@contextmanager
def portal_of(town, now_s):
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, lambda: now_s, None)


def prefilled(page):
    """Return the cells of a page's form of prices."""
    found = re.findall(r'<input id="of-[\w-]+" name="([\w-]+)"[^>]* value="([^"]*)"', page.text)
    return {name: html.unescape(value) for name, value in found if name != "since"}


def cell_of(page, label):
    return re.search(rf'<label for="of-([\w-]+)">{re.escape(label)}</label>', page.text)[1]


def choice_of(page, label):
    return re.search(rf'<option value="([^"]+)">{re.escape(label)} \(', html.unescape(page.text))[1]


def rows_of(page, table):
    body = page.text.partition(f'id="{table}"')[2].partition("<tbody>")[2].partition("</tbody>")[0]
    rows = (re.findall(r"<t[hd]\b[^>]*>(.*?)</t[hd]>", row) for row in body.split("</tr>")[:-1])
    return [[html.unescape(re.sub("<[^>]+>", "", cell)) for cell in row] for row in rows]


def confirm(browser, preview):
    """Press the button under a preview."""
    assert preview.status_code == 200, re.findall(r'(?:problem|failing long)"[^>]*>([^<]+)', preview.text)
    form = preview.text.partition('id="preview"')[2].partition("</section>")[0]
    hidden = re.findall(r'type="hidden" name="([\w-]+)" value="([^"]*)"', form)
    return browser.post(preview.request.path, data=MultiDict((k, html.unescape(v)) for k, v in hidden))


def enter(browser, query="", **cells):
    """Change some cells on the page Prices, look at the preview, and save; return the preview."""
    page = browser.get(f"/office/prices{query}")
    hidden = {"tariff": page.request.args["tariff"]} if "tariff" in page.request.args else {}
    hidden |= dict(re.findall(r'type="hidden" name="(vat_percent)" value="([^"]*)"', page.text))
    preview = browser.post("/office/prices", data=prefilled(page) | hidden | cells | {"preview": "1"})
    assert confirm(browser, preview).status_code == 303
    return preview


def preview_correction(browser, label, value, first, last=""):
    price = choice_of(browser.get("/office/prices/correction"), label)
    cells = {"price": price, "value": value, "first": first, "last": last}
    return browser.post("/office/prices/correction", data=cells)


def faults(page):
    return re.findall(r'problem" id="about-([\w-]+)"', page.text)
