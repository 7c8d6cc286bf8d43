# The manual as a site: `make docs`. A broken link or anchor, or a page outside `nav`, fails the build.
site_name: Wattloom
site_description: Community energy trading on a permissioned ledger whose contracts are Python
site_dir: build/site
strict: true
use_directory_urls: false  # pages keep their relative paths, and open from a folder
hooks: [tools/site_hooks.py]
extra_css: [site.css]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false  # the site loads nothing from other hosts
  icon: {logo: material/lightning-bolt}
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.top, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal, accent: teal}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal, accent: teal}

plugins: [search]

markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3

nav:
  - Start: index.md
  - install.md
  # Each role's section begins with its path, as index.md lists it.
  - Utility:
      - tutorials/running-market.md
      - how-to/utility/running-market.md
      - how-to/utility/invoices.md
      - how-to/utility/bank.md
      - how-to/utility/backup.md
      - Further tasks:
          - tutorials/private-trade.md
          - tutorials/clerks-month.md
          - how-to/utility/customers.md
          - how-to/utility/readings.md
          - how-to/utility/tariffs.md
          - how-to/utility/portal.md
          - how-to/utility/staff.md
          - how-to/utility/api.md
          - how-to/utility/grid-limits.md
          - how-to/utility/consortium.md
          - how-to/utility/move-to-network.md
          - how-to/utility/renew-keys.md
      - Communities that only bill:
          - tutorials/austria.md
          - tutorials/austria.de.md
          - tutorials/switzerland.md
          - how-to/utility/communities.md
  - Operator of a consortium:
      - A consortium of four: tutorials/consortium.md
      - how-to/operator/network.md
      - Production: how-to/operator/production.md
      - how-to/utility/monitoring.md
      - how-to/operator/upgrade.md
      - Further tasks:
          - how-to/operator/solo.md
          - how-to/operator/identity.md
          - how-to/operator/hold-node.md
          - how-to/operator/cluster.md
          - how-to/operator/stolen-ca.md
          - how-to/operator/faulty-contract.md
          - how-to/operator/clock.md
  - Family:
      - how-to/family/portal.md
      - how-to/family/bills.md
      - how-to/family/trading.md
      - how-to/family/your-data.md
      - how-to/family/agent-at-home.md
      - how-to/family/devices.md
      - Further tasks:
          - tutorials/agent-at-home.md
  - Contract author:
      - tutorials/first-transactions.md
      - tutorials/first-contract.md
      - how-to/contract-author/write-a-contract.md
      - reference/contracts/plugins.md
      - Further tasks:
          - how-to/contract-author/private-data.md
          - how-to/contract-author/coming-from-fabric.md
  - Load tester:
      - reference/operation/load-tests.md
      - how-to/operator/capacity.md
  - Grid operator:
      - how-to/grid-operator/services.md
      - how-to/grid-operator/openadr.md
  - Explanation:
      - explanation/concepts.md
      - explanation/limits.md
      - explanation/eegfaktura.md
      - Privacy: explanation/privacy.md
      - Security: explanation/security.md
      - Coordination: explanation/coordination.md
      - explanation/trading.md
      - The ledger: explanation/ledger.md
  - Reference:
      - Commands:
          - reference/commands.md
          - bill: reference/commands/bill.md
          - grid: reference/commands/grid.md
          - hold: reference/commands/hold.md
          - home: reference/commands/home.md
          - identity: reference/commands/identity.md
          - ledger: reference/commands/ledger.md
          - loadtest: reference/commands/loadtest.md
          - market: reference/commands/market.md
          - meter: reference/commands/meter.md
          - negotiate: reference/commands/negotiate.md
          - network: reference/commands/network.md
          - purse: reference/commands/purse.md
          - readings: reference/commands/readings.md
          - simulate: reference/commands/simulate.md
          - tariff: reference/commands/tariff.md
      - Interfaces:
          - reference/interfaces/python.md
          - reference/interfaces/contract-api.md
          - reference/interfaces/client-api.md
          - Gateway API: reference/interfaces/gateway-api.md
          - Identity API: reference/interfaces/identity-api.md
          - reference/interfaces/portal-api.md
      - Running a market:
          - reference/market/settings.md
          - reference/market/market-service.md
          - reference/market/customers.md
          - reference/market/readings.md
          - reference/market/invoices.md
          - reference/market/customer-accounts.md
          - reference/market/bank.md
          - reference/market/communities.md
          - reference/market/console.md
          - reference/market/portal-access.md
          - reference/market/health-checks.md
          - reference/market/recovery.md
      - Files:
          - reference/files/meter-files.md
          - reference/files/tariffs.md
          - reference/files/tariff-fields.md
          - reference/files/stored-formats.md
      - Contracts:
          - Functions and records:
              - reference/contracts.md
              - accounts: reference/functions/accounts.md
              - auction: reference/functions/auction.md
              - escrow: reference/functions/escrow.md
              - existence: reference/functions/existence.md
              - governance: reference/functions/governance.md
              - metering: reference/functions/metering.md
              - registry: reference/functions/registry.md
              - services: reference/functions/services.md
              - transactive: reference/functions/transactive.md
          - accounts: reference/contracts/accounts.md
          - auction: reference/contracts/auction.md
          - escrow: reference/contracts/escrow.md
          - governance: reference/contracts/governance.md
          - metering: reference/contracts/metering.md
          - services: reference/contracts/services.md
          - transactive: reference/contracts/transactive.md
      - Operation:
          - reference/operation/deployment.md
          - reference/operation/ledger-operations.md
          - reference/operation/network-operations.md
          - reference/operation/network-file.md
          - reference/operation/identity-operations.md
          - reference/operation/meter-certificates.md
      - Homes:
          - reference/homes/family-pages.md
          - reference/homes/agent-at-home.md
          - reference/homes/home-settings.md
          - reference/homes/devices.md
          - reference/homes/device-profiles.md
          - reference/homes/profile-fields.md
          - reference/homes/bill-proofs.md
          - reference/homes/private-trades.md
      - Protocols and security:
          - reference/protocols/coordination.md
          - reference/protocols/live-balance.md
          - reference/protocols/meter-receipts.md
          - reference/protocols/privacy.md
          - reference/protocols/threats.md
      - Models and figures:
          - reference/models/energy-models.md
          - reference/models/model-quantities.md
          - reference/models/performance.md
  - Research:
      - tutorials/market-day.md
      - tutorials/auction.md
      - research/papers.md
      - research/savings.md
      - research/peaks.md
      - research/live-balance.md
      - research/convergence.md
      - research/auction-study.md
      - research/linkability.md
      - research/ledgers.md
  - Changelog: CHANGELOG.md
  - For contributors:
      - CONTRIBUTING.md
      - design.md
      - ledger-internals.md
      - market-internals.md
      - Decisions: decisions/index.md

not_in_nav: |
  /decisions/0*.md
