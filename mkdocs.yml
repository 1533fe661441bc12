# `make docs` builds this site into build/site. Any warning, such as a broken link, is an error.
site_name: swimnomad
site_dir: build/site
strict: true

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false  # no requests to a font service
  features: [navigation.sections, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

use_directory_urls: false

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as on GitHub, so that links work in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Overview: index.md
  - Tutorials:
      - tutorial.md
      - tutorial-flaps.md
  - How-to guides:
      - how-to/first-scenario.md
      - how-to/repair.md
      - how-to/diagnose.md
      - how-to/probe.md
      - how-to/kubernetes.md
      - how-to/rolling-restart.md
      - how-to/replace-nodes.md
      - how-to/load.md
      - how-to/sweeps.md
      - how-to/limits.md
      - how-to/tuning.md
      - how-to/measure.md
      - how-to/explore.md
      - how-to/own-rules.md
      - how-to/lab.md
      - how-to/python.md
      - how-to/embed.md
      - how-to/app.md
      - how-to/testing.md
      - how-to/ci.md
      - how-to/simulated-api.md
      - how-to/real-peers.md
      - how-to/agents.md
      - how-to/observe.md
      - how-to/captures.md
      - how-to/containers.md
      - how-to/attach.md
      - how-to/dask.md
      - how-to/upgrade.md
      - how-to/backup.md
      - how-to/recovery.md
  - Explanation:
      - explanation/swim.md
      - explanation/accuracy.md
      - explanation/diagnosis.md
      - explanation/exploration.md
      - explanation/architecture.md
      - explanation/server-design.md
      - explanation/safe-rules.md
      - explanation/scale.md
      - explanation/tuning.md
      - explanation/speed.md
      - explanation/starved-members.md
      - explanation/reproduction.md
  - Reference:
      - reference/commands.md
      - reference/python.md
      - reference/scenarios.md
      - reference/own-code.md
      - reference/products.md
      - reference/backends.md
      - reference/programs.md
      - reference/simulated-python.md
      - reference/attach.md
      - reference/kubernetes.md
      - reference/networks.md
      - reference/cluster-state.md
      - reference/diagnose.md
      - reference/log-messages.md
      - reference/probe.md
      - reference/results.md
      - reference/reports.md
      - reference/records.md
      - reference/journals.md
      - reference/packets.md
      - reference/settings.md
      - reference/addresses.md
      - reference/agents.md
      - reference/compose.md
      - reference/metrics.md
      - reference/agent-api.md
      - reference/rpc.md
      - reference/rpc-methods.md
      - reference/nomad-api.md
      - reference/access.md
      - reference/jobs.md
      - reference/lists.md
      - reference/http-limits.md
      - reference/platforms.md
      - reference/glossary.md
