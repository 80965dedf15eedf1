# Build the site with tools/site, which first collects the pages into docs_dir under their paths in the repository.
site_name: Holdfast
site_description: A replicated, event-sourced database for counters, credit balances and quotas
site_url: !ENV [HOLDFAST_SITE_URL, null]
# These directories are in .build/site.
docs_dir: pages
site_dir: html

theme:
  # With the system's fonts, the site loads nothing from other hosts.
  font: false
  icon: {logo: material/anchor}
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: indigo}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: indigo}
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs]
extra_css: [docs/site.css]

plugins:
  - search:
      # A result must contain every word of the query, and Zensical has neither stop words nor stemming. The separator
      # therefore also matches filler words and common endings, so that "How do I add nodes?" finds "Add a node".
      # Words match by prefix, so "Holdfast" is left out too, or a search for "hold" would find every page.
      separator: "[\\s\\-_,:;!?=\\[\\]()\\\\\"`/]+|\\.(?!\\d)|'s\\b\
        |\\b(?:[Hh]ow|[Ww]hat|[Ww]hich|[Ww]hy|[Cc]an|[Ss]hould|[Dd]o|[Dd]oes|[Ww]ill|[Ii]s|[Aa]re\
        |[Hh]oldfast|[Aa]n?|[Tt]he|[Ii]|[Mm]y|to|of)\\b\
        |(?<=[a-z]{3})(?<!s)s\\b|(?<=\\w{4})(?:ing|ed|es|e)\\b"
  - redirects:
      # Pages and sections that have moved.
      redirect_maps:
        docs/operate/archive-drill.md: docs/operate/archive.md#practise-a-restore
        docs/operate/cluster-log.md: docs/operate/monitor.md#the-audit-log
        docs/reference/systems.md: docs/reference/limits.md#tested-systems
        README.md#add-it-to-your-package: docs/start/two-node-cluster.md#create-a-package
        docs/concepts/faq.md#choosing-holdfast: docs/start/when-not-to-use.md
        docs/guides/counters.md#importing-from-redis: docs/guides/counter-recipes.md#importing-from-redis
        docs/guides/counters.md#limit-the-rate-by-address: docs/guides/counter-recipes.md#limit-the-rate-by-address
        docs/guides/counters.md#metering-and-a-monthly-bill: docs/guides/counter-recipes.md#a-monthly-bill
        docs/guides/timers-and-messages.md#bounds: docs/guides/timers-and-messages.md#when-something-is-stuck
        docs/operate/deploy.md#behind-a-load-balancer: docs/operate/proxies.md
        docs/operate/deploy.md#proxies-and-connections: docs/operate/proxies.md
        docs/operate/monitor.md#test-the-prometheus-alerts: docs/operate/monitor.md#alerts
        docs/operate/size-a-cluster.md#production-checklist: docs/operate/deploy.md#production-checklist
        docs/reference/compatibility.md: CHANGELOG.md
        docs/reference/known-limits.md#archives: docs/operate/archive.md
        docs/reference/known-limits.md#conditions: docs/guides/lists-and-feeds.md#conditions
        docs/reference/known-limits.md#loads: docs/reference/loader.md
        docs/reference/known-limits.md#crash-tests: docs/guides/test-recovery.md#what-a-test-can-miss
        docs/guides/ledgers.md#a-service-in-python: docs/guides/ledgers.md#reserve-with-a-client
        docs/reference/journal-format.md#the-files-status: docs/reference/sql-views.md#the-files-status
        docs/reference/journal-format.md#one-entitys-events: docs/reference/sql-views.md#one-entitys-events
        docs/reference/journal-format.md#a-current-value: docs/reference/sql-views.md#a-current-value
        docs/reference/journal-format.md#a-ledgers-events: docs/reference/sql-views.md#a-ledgers-events
        docs/README.md#start: docs/README.md#use-and-operate-holdfast
        docs/README.md#understand: docs/README.md#use-and-operate-holdfast
        docs/README.md#build: docs/README.md#use-and-operate-holdfast
        docs/README.md#operate: docs/README.md#use-and-operate-holdfast
        docs/reference/known-issues.md#clocks: docs/reference/known-limits.md#operating
        docs/operate/monitor.md#background-work-and-disk-space: docs/operate/monitor.md#background-work

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist: {custom_checkbox: true}
  - toc:
      permalink: true
      # Headings get the same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Home:
      - Overview: README.md
      - All pages: docs/README.md
  - Use and operate:
      - docs/start/install.md
      - The three uses:
          - docs/guides/counters.md
          - docs/guides/counter-recipes.md
          - docs/guides/flask-and-fastapi-limits.md
          - docs/guides/inspect-with-sqlite3.md
          - docs/guides/test-recovery.md
      - Billing:
          - docs/guides/charge-a-customer.md
          - docs/guides/ledgers.md
          - docs/guides/paid-streams.md
          - docs/guides/expiring-credits.md
      - Tutorials:
          - docs/start/first-cluster.md
          - docs/start/python-service.md
          - docs/start/node-service.md
          - docs/start/go-and-java.md
      - Understand:
          - docs/concepts/model.md
          - docs/concepts/answers.md
          - docs/start/when-not-to-use.md
          - docs/concepts/faq.md
      - Work with data:
          - docs/guides/typed-clients.md
          - docs/guides/atomic-commands.md
          - docs/guides/older-clusters.md
          - docs/guides/lists-and-feeds.md
          - docs/guides/load-a-file.md
          - docs/guides/forget-an-entity.md
      - Set up:
          - docs/operate/deploy.md
          - docs/operate/containers.md
          - docs/operate/secure.md
          - docs/operate/proxies.md
          - docs/operate/size-a-cluster.md
          - docs/operate/placement.md
          - docs/operate/monitor.md
      - Back up:
          - docs/operate/back-up-and-restore.md
          - docs/operate/archive.md
          - docs/operate/s3.md
      - Change and repair:
          - docs/operate/upgrade.md
          - docs/operate/replace-a-node.md
          - docs/operate/add-shards.md
          - docs/operate/recover.md
  - Build with Swift:
      - Tutorials:
          - docs/start/two-node-cluster.md
          - Sources/API/Holdfast/Holdfast.docc/YourFirstEntity.md
          - Sources/API/Holdfast/Holdfast.docc/WithMacros.md
          - Sources/API/Holdfast/Holdfast.docc/TicketShop.md
          - Test your entities: Sources/API/HoldfastTesting/HoldfastTesting.docc/HoldfastTesting.md
      - Background work:
          - docs/guides/timers-and-messages.md
          - Sources/API/Holdfast/Holdfast.docc/DaysAndClocks.md
          - Sources/API/Holdfast/Holdfast.docc/ActingTogether.md
          - docs/guides/webhooks.md
          - docs/guides/read-models.md
      - Stored data:
          - docs/guides/change-an-entity.md
          - docs/guides/stored-json.md
      - Services:
          - docs/guides/swift-life-cycle.md
          - docs/guides/embed-in-hummingbird.md
          - docs/guides/own-routes.md
      - Reference:
          - Swift package: Sources/API/Holdfast/Holdfast.docc/Holdfast.md
          - Sources/API/Holdfast/Holdfast.docc/WhatIsStable.md
  - Look up:
      - Interfaces:
          - docs/reference/settings.md
          - docs/reference/commands.md
          - docs/reference/http.md
          - docs/reference/sql-views.md
          - docs/reference/loader.md
          - Python package: clients/python/README.md
          - TypeScript package: clients/typescript/README.md
      - Meanings:
          - docs/reference/errors.md
          - docs/reference/metrics.md
          - docs/reference/alerts.md
          - docs/concepts/glossary.md
      - Limits:
          - docs/reference/limits.md
          - docs/reference/known-limits.md
          - docs/reference/known-issues.md
          - docs/internals/performance.md
          - SECURITY.md
      - Releases: CHANGELOG.md
  - Change Holdfast:
      - CONTRIBUTING.md
      - ARCHITECTURE.md
      - docs/internals/testing.md
      - docs/internals/releasing.md
      - clients/README.md
      - Tour of the code:
          - docs/internals/tour/README.md
          - docs/internals/tour/increment.md
          - docs/internals/tour/failover.md
          - docs/internals/tour/move.md
          - docs/internals/tour/checkpoint.md
          - docs/internals/tour/upgrade.md
          - docs/internals/tour/erasure.md
          - docs/internals/tour/crash.md
          - docs/internals/tour/other-paths.md
      - Formats:
          - docs/reference/journal-format.md
          - docs/reference/archive-format.md
          - docs/reference/wire-protocol.md
