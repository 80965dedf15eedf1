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
      - Tutorials:
          - docs/start/first-cluster.md
          - docs/start/first-service.md
          - docs/start/go-and-java.md
      - Understand:
          - docs/concepts/model.md
          - docs/concepts/answers.md
          - docs/start/when-not-to-use.md
          - docs/concepts/faq.md
      - Work with data:
          - docs/guides/typed-clients.md
          - docs/guides/atomic-commands.md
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
