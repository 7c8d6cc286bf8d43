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
      - reference/plugins.md
      - Further tasks:
          - how-to/contract-author/private-data.md
          - how-to/contract-author/coming-from-fabric.md
  - Load tester:
      - reference/load-tests.md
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
      - Running a market:
          - reference/settings.md
          - reference/market-service.md
          - reference/customers.md
          - reference/readings.md
          - reference/invoices.md
          - reference/bank.md
          - reference/communities.md
          - reference/console.md
          - reference/portal-access.md
          - reference/health-checks.md
          - reference/recovery.md
      - reference/meter-files.md
      - reference/accounts.md
      - reference/tariffs.md
      - reference/tariff-fields.md
      - reference/devices.md
      - reference/device-profiles.md
      - reference/profile-fields.md
      - reference/stored-formats.md
      - reference/python.md
      - reference/contract-api.md
      - reference/client-api.md
      - Gateway API: reference/gateway.md
      - Identity API: reference/identity.md
      - reference/portal.md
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
          - reference/deployment.md
          - reference/ledger-operations.md
          - reference/network-operations.md
          - reference/network-file.md
          - reference/identity-operations.md
          - reference/meter-certificates.md
      - Homes:
          - reference/family-pages.md
          - reference/agent-at-home.md
          - reference/home-settings.md
          - reference/bill-proofs.md
          - reference/private-trades.md
      - Protocols and security:
          - reference/coordination.md
          - reference/live-balance.md
          - reference/meter-receipts.md
          - reference/privacy.md
          - reference/threats.md
      - reference/energy-models.md
      - reference/model-quantities.md
      - reference/performance.md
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
      - reference/ledger-internals.md
      - reference/market-internals.md
      - Decisions: decisions/index.md

not_in_nav: |
  /decisions/0*.md
