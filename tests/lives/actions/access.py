"""Residents get accounts in the portal, and lose them."""

import re

from tests.lives.actions import action, present_homes
from tests.lives.outcomes import only_if, require
from tests.lives.rig.portal import PASSWORD, opened_portal, sees_home


def residents(life):
    return list(life.street.residents)


@action(2, home=present_homes)
def invite_resident(life, home):
    link = re.search(r"/welcome/[\w-]+", life.clerk.write("invite", home, preview=None).stdout)[0]
    name = f"resident{life.invitations}"
    life.invitations += 1
    with opened_portal(life.market) as app:
        app.test_client().post(link, data={"name": name, "password": PASSWORD})
        require(sees_home(app, name), "access", f"{name} has accepted an invitation, but sees nothing")
    life.street.residents[name] = home


@action(3, writes=4, name=residents)
def remove_resident(life, name):
    only_if(name in residents(life))
    life.clerk.write("remove-user", name, preview="--dry-run")
    del life.street.residents[name]
    life.removed_residents.add(name)
