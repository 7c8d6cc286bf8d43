import pytest

from market.users.user_accounts import INVITED_S, AccountError, Accounts, Role

PASSWORD = "three plain words"


@pytest.fixture
def accounts(tmp_path):
    accounts = Accounts(f"sqlite:///{tmp_path / 'accounts.db'}")
    yield accounts
    accounts.close()


def test_an_invitation_makes_one_account(accounts):
    code = accounts.invite(Role.GUEST, "home0001", now_s=0)
    made = accounts.accept(code, "Ann@example.org ", PASSWORD, now_s=INVITED_S - 1)
    assert (made.name, made.role, made.home) == ("ann@example.org", Role.GUEST, "home0001")
    with pytest.raises(AccountError, match="was used"):
        accounts.accept(code, "bob", PASSWORD, now_s=0)


def test_an_invitation_ends_after_two_weeks(accounts):
    code = accounts.invite(Role.HOME, "home0001", now_s=0)
    assert accounts.invitation(code, now_s=INVITED_S) is None
    with pytest.raises(AccountError, match="too old"):
        accounts.accept(code, "ann", PASSWORD, now_s=INVITED_S)


@pytest.mark.parametrize(
    ("name", "password"),
    [(" ", PASSWORD), ("a\0b", PASSWORD), ("ann", "short"), ("ann", "a" * 201), ("ann", "annannannann")],
)
def test_an_unfit_name_or_password_leaves_the_invitation_open(accounts, name, password):
    code = accounts.invite(Role.HOME, "home0001", now_s=0)
    with pytest.raises(AccountError):
        accounts.accept(code, name, password, now_s=0)
    assert accounts.invitation(code, now_s=0)


def test_a_taken_name_leaves_the_invitation_open(accounts):
    first, second = (accounts.invite(Role.HOME, "home0001", now_s=0) for _ in range(2))
    accounts.accept(first, "ann", PASSWORD, now_s=0)
    with pytest.raises(AccountError, match="taken"):
        accounts.accept(second, "ANN", PASSWORD, now_s=0)
    assert accounts.invitation(second, now_s=0)


def test_only_the_right_password_signs_in(accounts):
    accounts.accept(accounts.invite(Role.HOME, "home0001", now_s=0), "ann", PASSWORD, now_s=0)
    assert accounts.sign_in("Ann", PASSWORD).home == "home0001"
    assert accounts.sign_in("ann", PASSWORD.upper()) is None
    assert accounts.sign_in("bob", PASSWORD) is None


@pytest.mark.parametrize("common", ["password123", "1234567890", "Qwertzuiop", "Password1!", "a" * 200])
def test_a_common_password_is_refused_when_it_is_chosen_or_changed(accounts, common):
    code = accounts.invite(Role.HOME, "home0001", now_s=0)
    with pytest.raises(AccountError, match="too common"):
        accounts.accept(code, "ulf", common, now_s=0)
    accounts.accept(code, "ulf", PASSWORD, now_s=0)
    with pytest.raises(AccountError, match="too common"):
        accounts.change_password("ulf", PASSWORD, common)
    assert accounts.sign_in("ulf", PASSWORD) is not None
