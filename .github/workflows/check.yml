# This workflow has never run. It was only checked with actionlint. See docs/internals/RELEASING.md.
name: check

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # A push or pull request runs CI. A nightly or manual run is the full check.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      IS_FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: '26'
      - uses: mamba-org/setup-micromamba@v2
      - if: env.IS_FULL == 'true'
        uses: actions/setup-go@v5
        with:
          go-version: '1.27'
          cache: false
      - run: .ci/run ${{ env.IS_FULL == 'true' && '--full' || '' }}

  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      # Development dependencies count too, since the package bundles some of them.
      - run: npm audit --audit-level=moderate
