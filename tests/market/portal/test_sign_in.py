from market.users.user_accounts import Role


def test_an_invited_person_chooses_a_password_and_sees_the_home(browser, portal):
    link = f"/welcome/{portal.accounts.invite(Role.HOME, 'home0001', now_s=2**40)}"
    assert "Choose how you sign in" in browser.get(link).text
    refused = browser.post(link, data={"name": "ann", "password": "short"})
    assert refused.status_code == 400
    assert "at least 10 characters" in refused.text
    accepted = browser.post(link, data={"name": "ann", "password": "three plain words"})
    assert accepted.location == "/today"
    assert browser.get("/today.json").json["home"] == "home0001"
    assert browser.get(link).status_code == 404


def test_a_wrong_password_is_refused_with_a_sentence(browser):
    answer = browser.post("/sign-in", data={"name": "nobody", "password": "wrong"})
    assert answer.status_code == 401
    assert "Name or password is wrong." in answer.text
