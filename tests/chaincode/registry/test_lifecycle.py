"""A home outlives its certificates and meters; an organisation its CA."""

import pytest

from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound
from chaincode.registry.errors import CertificateRefused, ClientRevoked, PartyBound
from chaincode.registry.records import Binding, ClientId, Home, HomeId, Installation, Succession
from chaincode.testing import caller
from identity.certificates import Authority
from identity.digests import succession_statement
from tests.chaincode.registry.support import ACME, MADE_S, METER, PLANT, refused
from tests.chaincode.registry.world import (
    AUDITOR,
    DAY_S,
    DESK,
    NORTH,
    SOUTH,
    SOUTH_DESK,
    T0,
    World,
    enrolment,
    issue,
)

HOME = Home(party_id="north.h1", limit_wh=5_000)
HOME_ID = HomeId(party_id="north.h1")
SECOND = PLANT.issue_meter("m-2", manufactured_at_s=MADE_S)
MEMBERS_ADMIN = caller("north.admin", "consortium-admin")


def installation(meter, party_id="north.h1"):
    return Installation(party_id=party_id, lfdi=meter.lfdi)


@pytest.fixture
def maker():
    world = World(NORTH)
    world.submit(MEMBERS_ADMIN, "governance:add_manufacturer", ACME)
    return world


@pytest.fixture
def house(maker):
    maker.submit(DESK, "registry:register_home", HOME)
    for meter in (METER, SECOND):
        assert maker.enrol(DESK, enrolment(meter, manufactured_at_s=MADE_S)) == {}
    return maker


class TestHomes:
    def test_a_home_shows_its_meter_to_itself_and_its_overseers(self, house):
        house.submit(DESK, "registry:install_meter", installation(METER))
        for reader in (caller("north.h1", "home"), DESK, AUDITOR):
            found = house.evaluate(reader, "registry:read_home_meter", HOME_ID, Installation)
            assert found == installation(METER)
        for reader in (caller("north.h2", "home"), SOUTH_DESK):
            with pytest.raises(Forbidden):
                house.evaluate(reader, "registry:read_home_meter", HOME_ID, Installation)

    def test_a_replaced_meter_can_be_installed_in_another_home(self, house):
        house.submit(DESK, "registry:install_meter", installation(METER))
        house.submit(DESK, "registry:install_meter", installation(SECOND))
        assert house.evaluate(DESK, "registry:read_home", HOME_ID, Home) == HOME
        house.submit(DESK, "registry:register_home", Home(party_id="north.h2", limit_wh=1))
        house.submit(DESK, "registry:install_meter", installation(METER, "north.h2"))
        refused(house, DESK, "registry:install_meter", installation(SECOND, "north.h2"), InvalidArgument)

    @pytest.mark.parametrize(
        ("who", "request_", "kind"),
        [
            (DESK, installation(METER, "north.h9"), NotFound),
            (DESK, Installation(party_id="north.h1", lfdi="0" * 40), NotFound),
            (SOUTH_DESK, installation(METER), Forbidden),
        ],
    )
    def test_installing_a_meter_is_refused_for_unknown_or_foreign_homes_and_meters(
        self, house, who, request_, kind
    ):
        refused(house, who, "registry:install_meter", request_, kind)

    def test_another_organisations_meter_is_not_installed(self, house):
        house.submit(SOUTH_DESK, "registry:register_home", Home(party_id="south.h1", limit_wh=1))
        refused(house, SOUTH_DESK, "registry:install_meter", installation(METER, "south.h1"), InvalidArgument)

    def test_a_home_that_moves_out_loses_access_and_frees_its_meter(self, house):
        identity = issue(name="h1")
        house.admit(identity)
        house.submit(DESK, "registry:install_meter", installation(METER))
        house.submit(DESK, "registry:move_out", HOME_ID)
        with pytest.raises(PartyBound):
            house.admit(identity, again=True)
        house.submit(DESK, "registry:register_home", Home(party_id="north.h2", limit_wh=1))
        house.submit(DESK, "registry:install_meter", installation(METER, "north.h2"))
        refused(house, DESK, "registry:register_home", HOME, AlreadyExists)
        refused(house, DESK, "registry:move_out", HOME_ID, NotFound)

    def test_a_home_that_moves_out_before_its_first_action_is_not_admitted_later(self, house):
        house.submit(DESK, "registry:move_out", HOME_ID)
        with pytest.raises(PartyBound):
            house.admit(issue(name="h1"))

    def test_a_registrar_can_readmit_a_home_that_has_moved_out(self, house):
        first, later = issue(name="h1"), issue(name="h1")
        house.admit(first)
        house.submit(DESK, "registry:move_out", HOME_ID)
        binding = Binding(party_id="north.h1", client_id=later.client_id)
        house.submit(DESK, "registry:replace_client", binding)
        assert house.admit(later).party_id == "north.h1"

    def test_only_its_own_registrar_moves_a_home_out(self, house):
        refused(house, SOUTH_DESK, "registry:move_out", HOME_ID, Forbidden)


NEXT = Authority.create("north CA 2", organisation="north", not_before_s=T0 - DAY_S)


def succession(*, authority=NEXT, by=NORTH, accept_until_s=T0 + 10 * DAY_S):
    return Succession(
        ca_certificate=authority.certificate,
        signature=by.sign(succession_statement(authority.certificate)),
        accept_until_s=accept_until_s,
    )


class TestAuthorities:
    def test_after_a_rotation_known_clients_continue_and_both_cas_work_during_the_overlap(self, world):
        known, late, too_late = issue(name="h1"), issue(name="h2"), issue(name="h3")
        world.admit(known)
        world.submit(MEMBERS_ADMIN, "registry:rotate_authority", succession())
        assert world.admit(known, again=True).party_id == "north.h1"
        assert world.admit(late).party_id == "north.h2"
        assert world.admit(issue(NEXT, name="h4")).party_id == "north.h4"
        with pytest.raises(CertificateRefused):
            world.admit(too_late, at_s=T0 + 10 * DAY_S + 1)
        assert world.admit(known, again=True, at_s=T0 + 10 * DAY_S + 1).party_id == "north.h1"

    @pytest.mark.parametrize(
        "request_",
        [
            succession(by=SOUTH),
            succession(authority=SOUTH),
            succession(authority=NORTH),
        ],
        ids=["not signed for", "another organisation's", "the present one"],
    )
    def test_a_ca_that_the_present_one_does_not_vouch_for_is_refused(self, world, request_):
        refused(world, MEMBERS_ADMIN, "registry:rotate_authority", request_, CertificateRefused)

    def test_rotating_back_to_a_former_ca_is_refused(self, world):
        world.submit(MEMBERS_ADMIN, "registry:rotate_authority", succession())
        again = succession(authority=NORTH, by=NEXT)
        refused(world, MEMBERS_ADMIN, "registry:rotate_authority", again, CertificateRefused)

    def test_a_rotation_needs_an_administrator_and_an_overlap_that_has_not_ended(self, world):
        refused(world, DESK, "registry:rotate_authority", succession(), Forbidden)
        past = succession(accept_until_s=T0 - 1)
        refused(world, MEMBERS_ADMIN, "registry:rotate_authority", past, InvalidArgument)

    def test_a_rotated_organisation_revokes_what_its_former_ca_issued(self):
        world = World()
        known = issue(name="h1")
        world.admit(known)
        world.submit(MEMBERS_ADMIN, "registry:rotate_authority", succession())
        world.submit(DESK, "registry:revoke_client", ClientId(client_id=known.client_id))
        with pytest.raises(ClientRevoked):
            world.admit(known, again=True)
