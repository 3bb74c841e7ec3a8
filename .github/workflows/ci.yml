# docs/internals/testing.md describes this workflow. It has not run on GitHub yet.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ['v*']
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.plan.outputs.commands }}
      sdk: ${{ steps.plan.outputs.sdk }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Choose the commands
        id: plan
        run: |
          . eng/test.d/steps.sh
          read_steps
          case $GITHUB_EVENT_NAME:$GITHUB_REF_TYPE in
            push:tag) commands=("$(printf 'eng/release --version %q' "${GITHUB_REF_NAME#v}")") ;;
            push:* | pull_request:*) commands=('QUBLK_ANALYZERS=true eng/test') ;;
            *) commands=("eng/soak --seed $GITHUB_RUN_NUMBER" "${all_steps[@]/#/eng/test --filter }") ;;
          esac
          echo "commands=$(printf '%s\n' "${commands[@]}" | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"
          # Only with exactly this SDK is the restore locked.
          echo "sdk=$(jq -r .sdk.version global.json)" >>"$GITHUB_OUTPUT"

  run:
    name: ${{ matrix.command }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.plan.outputs.commands) }}
    # The scripts install Debian's packages. The tests need io_uring, namespaces, mounts and loop devices, and a
    # filesystem of a real disk in /tmp.
    container:
      image: debian:12
      options: --privileged --init --volume /dev:/dev --volume /tmp
    steps:
      - name: Install what Debian's image lacks
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates curl git libicu72 procps
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v6
        with:
          # The tests build the releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          dotnet-version: ${{ needs.plan.outputs.sdk }}
      - uses: actions/setup-node@v6
        with:
          node-version-file: tests/Api/package.json
      # It installs Kubernetes, Helm and actionlint.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: ${{ matrix.command }}
      - name: Keep the logs or the release
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v6
        with:
          name: job-${{ strategy.job-index }}-attempt-${{ github.run_attempt }}
          if-no-files-found: ignore
          path: |
            artifacts/test
            artifacts/soak
            artifacts/release
