"""Who may use each route of the portal. `test_routes.py` asks every route as everybody.

A route that is missing here fails that test. `[.json]` stands for a page and its figures.
"""

STRANGER, GUEST, RESIDENT, AUDITOR, STAFF = "stranger", "guest", "home", "auditor", "staff"
AGENT, CODE, LINK = "an agent's key", "a pairing code", "an invitation link"
TOKEN = "an API token"
ACCOUNTS = (GUEST, RESIDENT, AUDITOR, STAFF)
EVERYBODY = (STRANGER, *ACCOUNTS, AGENT, CODE, LINK, TOKEN)

TABLE = {
    EVERYBODY: """
        GET /healthz
        GET /openapi.json
        GET /api/v1/openapi.json
        GET /static/<path:filename>
        GET /sign-in
        GET,POST /sign-in/code
        GET /sign-in/oidc
        GET /sign-in/oidc/back
        POST /sign-in/passkey/begin
    """,
    (): """
        POST /sign-in/passkey
    """,  # nobody here has a passkey: see test_browser.py
    (TOKEN,): """
        GET /api/v1/bookkeeping/<month>
        GET /api/v1/bookkeeping/<month>/<table>.csv
        GET,POST /api/v1/customers
        GET,PATCH /api/v1/customers/<home>
        GET /api/v1/invoices
        GET /api/v1/invoices/<int:number>.pdf
        POST /api/v1/meter-files
    """,
    (LINK,): """
        GET,POST /welcome/<code>
    """,
    (CODE,): """
        POST /agent/pair
    """,
    (AGENT,): """
        POST /agent/start
        POST /agent/market
        POST /agent/bills
        POST /agent/baseline
        POST /agent/balance
        POST /agent/private
        POST /agent/purse-order
        POST /agent/countersign
        POST /agent/leave
    """,
    ACCOUNTS: """
        POST /sign-in
        POST /sign-out
        GET /unsent
        GET /account[.json]
        GET,POST /account/codes
        POST /account/codes/stop
        POST /account/passkeys
        POST /account/passkeys/begin
        POST /account/passkeys/remove
        POST /account/password
        GET /
        GET /today[.json]
        GET /history[.json]
        GET /market/community[.json]
        GET /home[.json]
        GET /home/agent[.json]
        GET /home/appliances[.json]
        GET /home/devices[.json]
        GET /home/erasure[.json]
        GET /home/keys[.json]
        GET /home/meter[.json]
        GET /home/services[.json]
        GET /home/visits[.json]
        GET /market[.json]
        GET /market/book[.json]
        GET /market/orders[.json]
        GET /market/private[.json]
        GET /market/private/automatic[.json]
        GET /market/private/new[.json]
        GET /market/private/publish[.json]
        GET /market/private/trades/<trade_id>[.json]
        GET /market/requests[.json]
        GET /market/trades[.json]
        GET /money[.json]
        GET /money/account[.json]
        GET /money/day/<day>[.json]
        GET /money/day/<day>.csv
        GET /money/day/<day>.pdf
        GET /money/day/<day>/check[.json]
        GET /money/day/<day>/statement
        GET /money/invoice/<int:number>/check[.json]
        GET /money/month/<month>[.json]
        GET /money/month/<month>.csv
        GET /money/month/<month>/check[.json]
        GET /money/proof/<period>
        GET /money/savings[.json]
        GET /money/shared[.json]
    """,
    (GUEST, RESIDENT, STAFF): """
        GET /money/account/<int:year>.pdf
        GET /money/invoice/<int:number>.pdf
    """,
    (RESIDENT, AUDITOR, STAFF): """
        POST /home/data.zip
    """,
    (GUEST, RESIDENT): """
        GET /account/notices[.json]
        POST /account/notices
        POST /account/notices/confirm
        POST /account/notices/stop
    """,
    (RESIDENT,): """
        GET /account/details[.json]
        POST /account/details/address
        POST /account/details/bank
        POST /account/details/bank/withdraw
        POST /account/details/email
        POST /account/details/email/confirm
        POST /account/guests
        POST /account/guests/remove
        POST /account/guests/withdraw
        POST /home/agent-admit
        POST /home/agent-back
        POST /home/agent-code
        POST /home/appliances/<name>
        POST /home/appliances/<name>/run
        POST /home/away
        POST /home/consent
        POST /home/balance
        POST /home/devices/<name>
        POST /home/erasure
        POST /home/keys/hand-back
        POST /home/keys/limits
        POST /home/keys/revoke
        POST /home/keys/take
        POST /home/orders
        POST /home/services
        POST /home/skip-event
        POST /market/orders
        POST /market/orders/withdraw
        POST /market/private/automatic
        POST /market/private/automatic/stop
        POST /market/private/code
        POST /market/private/new
        POST /market/private/offers/<offer_id>/withdraw
        POST /market/private/publish
        POST /market/private/purse
        POST /market/private/take-out
        POST /market/private/trades/<trade_id>
        POST /market/requests
        POST /market/requests/agent
        POST /market/requests/offer
        POST /market/requests/withdraw
        POST /money/shared/prices
        POST /today/car
    """,
    (AUDITOR, STAFF): """
        GET /console[.json]
        GET /console/blocks[.json]
        GET /console/blocks/<int:height>[.json]
        GET /console/blocks/<int:height>/<int:place>[.json]
        GET /console/contracts[.json]
        GET /console/day.csv
        GET /console/debts.csv
        GET /console/escrow[.json]
        GET /console/explorer[.json]
        GET /console/explorer.csv
        GET /console/grid[.json]
        GET /console/history[.json]
        GET /console/members[.json]
        GET /console/members/<organisation>[.json]
        GET /console/network[.json]
        GET /console/proposals[.json]
        GET /console/proposals.csv
        GET /console/savings[.json]
        GET /console/session[.json]
        GET /console/charters[.json]
        GET /console/utilities[.json]
        GET /console/utilities.csv
        GET /homes[.json]
        POST /homes
        GET /homes/visits.csv
        GET /office/homes/<name>/meter[.json]
        GET /office/homes/<name>/move[.json]
        GET /office/grid-fee[.json]
        GET /office/meters[.json]
        GET /office/readings[.json]
        GET /office/split[.json]
    """,
    (STAFF,): """
        POST /console/grid/announce
        POST /console/grid/call
        POST /console/grid/cancel
        POST /console/grid/limit
        POST /console/charters/new
        POST /console/charters/<charter_id>/sign
        POST /console/charters/<charter_id>/leave
        GET,POST /console/proposals/new/<action>
        POST /console/proposals/<int:number>
        POST /console/proposals/key
        POST /console/proposals/sign
        POST /console/utilities
        POST /console/utilities/invoice
        GET /office/accounts[.json]
        GET /office/accounts/<name>[.json]
        POST /office/accounts/<name>
        GET /office/approvals[.json]
        POST /office/approvals/colleague
        GET /office/approvals/<int:number>[.json]
        POST /office/approvals/<int:number>
        GET /office/bank[.json]
        POST /office/bank/assign
        POST /office/bank/collect-again
        POST /office/bank/mark-paid
        GET /office/bank/movements[.json]
        POST /office/bank/refund
        POST /office/bank/set-aside
        POST /office/bank/statement
        POST /office/bank/write-off
        GET /office/bank-files[.json]
        POST /office/bank-files
        GET /office/bank-files/<name>.xml
        GET,POST /office/bank-files/<name>/renew
        GET,POST /office/backup
        POST /office/backup/code
        POST /office/backup/confirm
        GET /office/bookkeeping[.json]
        GET /office/bookkeeping/statements.zip
        GET /office/bookkeeping/<any(invoices, bank, sums):table>.csv
        GET /office/bookkeeping/deposits.csv
        GET /office/bookkeeping/write-offs.csv
        GET /office/changes[.json]
        POST /office/changes/approve
        GET /office/changes/letters.csv
        POST /office/changes/posted
        GET /office/homes.csv
        GET /office/homes/<name>[.json]
        POST /office/homes/<name>
        GET /office/late-corrections[.json]
        POST /office/late-corrections
        GET /office/homes/<name>/invoices[.json]
        POST /office/homes/<name>/invoices/cancel
        POST /office/homes/<name>/invoices/charge
        POST /office/homes/<name>/invoices/reissue
        POST /office/homes/<name>/invoices/terms
        POST /office/homes/<name>/meter
        POST /office/homes/<name>/move
        GET /office/homes/<name>/points[.json]
        POST /office/homes/<name>/points
        GET /office/new-home[.json]
        POST /office/new-home
        GET /office/import[.json]
        POST /office/import
        GET /office/import/template.csv
        GET /office/invitations[.json]
        POST /office/invitations
        GET /office/invoices[.json]
        POST /office/invoices
        GET /office/invoices.zip
        GET /office/invoices/<int:number>.csv
        GET /office/invoices/<int:number>.pdf
        GET /office/invoices/drafts/<int:number>.pdf
        GET /office/mail[.json]
        POST /office/mail
        GET /office/mail/<name>.pdf
        POST /office/mail/printed
        POST /office/mail/redraw
        GET /office/mail/settings[.json]
        POST /office/mail/settings
        POST /office/mail/test
        POST /office/meters
        POST /office/meters/revoke
        GET /office/held-readings[.json]
        POST /office/held-readings
        POST /office/readings
        POST /office/readings/dismiss
        GET /office/reminders[.json]
        POST /office/reminders
        GET /office/reminders/<int:number>.pdf
        GET /office/community[.json]
        POST /office/community
        GET /office/community/logo.jpg
        GET /office/other-meters[.json]
        POST /office/other-meters
        GET /office/prices[.json]
        POST /office/prices
        POST /office/prices/members
        GET /office/prices/correction[.json]
        POST /office/prices/correction
        POST /office/prices/example
        GET /office/tariff[.json]
        POST /office/tariff
        POST /office/grid-fee
        GET /office/tokens[.json]
        POST /office/tokens
        POST /office/tokens/revoke
        GET /office/users[.json]
        GET,POST /office/users/permissions
        POST /office/users/invite
        POST /office/users/remove
        POST /office/users/withdraw
    """,
}


def _rows():
    for admitted, lines in TABLE.items():
        for line in lines.strip().splitlines():
            methods, rule = line.strip().split(" ", 1)
            page = rule.removesuffix("[.json]")
            for method in methods.split(","):
                for each in (page,) if page == rule else (page, f"{page}.json"):
                    yield f"{method} {each}", admitted


ROWS = list(_rows())
"""Each route as `METHOD rule`, with those whom it admits."""
