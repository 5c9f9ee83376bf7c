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
  # A push or pull request runs CI. A nightly or manual run has one job for each part of the full check.
  plan:
    runs-on: ubuntu-24.04
    outputs:
      arguments: ${{ steps.list.outputs.arguments }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        env:
          IS_FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
        run: |
          arguments='[""]'
          if [ "$IS_FULL" = true ]; then
            arguments=$(.ci/run --full --list | jq -Rnc '[inputs | scan("^part-\\S+") | "--full " + .] | unique')
          fi
          echo "arguments=$arguments" >> "$GITHUB_OUTPUT"

  check:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        arguments: ${{ fromJSON(needs.plan.outputs.arguments) }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: '26'
      - uses: mamba-org/setup-micromamba@v2
      - if: matrix.arguments != ''
        uses: actions/setup-go@v5
        with:
          go-version: '1.27'
          cache: false
      # A check of single parts builds, and does not install.
      - if: matrix.arguments != ''
        run: npm ci
      - run: .ci/run ${{ matrix.arguments }}

  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      # Development dependencies count too, since the package bundles some of them.
      - run: npm audit --audit-level=moderate
