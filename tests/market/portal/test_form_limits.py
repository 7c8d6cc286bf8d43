"""Only a form with a file may be large, and no form may have very many fields."""

import pytest

from market.portal.office.uploads import LONGEST_OFFICE_FORM, MAX_FIELDS, UPLOAD_PATHS
from market.users.user_accounts import Role

URL_ENCODED = "application/x-www-form-urlencoded"


@pytest.mark.parametrize("path", ["/office/import", "/office/users/withdraw"])
@pytest.mark.parametrize("form", [b"a&" * MAX_FIELDS, b"a" * (LONGEST_OFFICE_FORM + 1)], ids=["many", "long"])
def test_a_large_form_without_a_file_is_refused(sign_in, path, form):
    answer = sign_in("", Role.STAFF).post(path, data=form, content_type=URL_ENCODED)
    assert answer.status_code == 413
    assert "The form is too large" in answer.text


def test_a_form_that_lists_each_home_of_a_large_market_is_read(sign_in):
    form = b"home=home00001&" * (MAX_FIELDS - 1) + b"link=0"
    answer = sign_in("", Role.STAFF).post("/office/users/withdraw", data=form, content_type=URL_ENCODED)
    assert "This link is used or withdrawn already" in answer.text


def test_a_page_without_uploads_refuses_a_large_multipart_form(sign_in):
    head = b'--x\r\nContent-Disposition: form-data; name="link"\r\n\r\n'
    form = head + b"a" * LONGEST_OFFICE_FORM + b"\r\n--x--\r\n"
    kind = "multipart/form-data; boundary=x"
    answer = sign_in("", Role.STAFF).post("/office/users/withdraw", data=form, content_type=kind)
    assert answer.status_code == 413


def test_each_path_for_uploads_is_a_route(app):
    assert {rule.rule for rule in app.url_map.iter_rules() if "POST" in rule.methods} >= UPLOAD_PATHS
