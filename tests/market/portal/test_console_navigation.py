import re

from market.users.user_accounts import Role


def navigation_of(page):
    return page.text.split('<nav class="sections"')[1].split("</nav>")[0]


def open_section_and_page(page):
    [section] = re.findall(r'class="open">\s*<a [^>]+>([^<]+)', navigation_of(page))
    [name] = re.findall(r'aria-current="\w+">([^<]+)', navigation_of(page))
    return section, name


def test_the_navigation_opens_the_section_of_the_page_and_marks_its_entry(sign_in):
    staff = sign_in("", Role.STAFF)
    expected = {
        "/console": ("Market", "Overview"),
        "/homes": ("Customers", "Homes"),
        "/office/users": ("Customers", "Homes"),
        "/office/meters": ("Customers", "Readings"),
        "/office/tariff": ("Billing", "Tariff"),
        "/office/community": ("Settings", "Community"),
        "/account": ("Settings", "Account"),
    }
    assert {path: open_section_and_page(staff.get(path)) for path in expected} == expected
    assert "/office/prices" not in navigation_of(staff.get("/homes")), "only a treasurer has that page"
