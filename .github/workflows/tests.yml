# The jobs of .ci/run, side by side. Once a week they run with their long variants.
# This workflow has not run on GitHub yet.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "23 2 * * 0"
  workflow_dispatch:
    inputs:
      long:
        description: Run the long variants
        type: boolean

permissions:
  contents: read

concurrency:
  group: tests-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.job }}
    strategy:
      fail-fast: false
      matrix:
        job: [core, cluster, processes, platforms]
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'schedule' || inputs.long) && 240 || 40 }}
    container:
      # .ci/run installs the packages of Debian. Tests kill processes and open many sockets, and one job mounts small disks.
      image: node:26-bookworm
      options: --init --shm-size 2g --ulimit nofile=65536 ${{ matrix.job == 'processes' && '--cap-add SYS_ADMIN --security-opt apparmor=unconfined' || '' }}
    steps:
      - uses: actions/checkout@v4
        with:
          # Tests of upgrades build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the checkout, which belongs to the runner's user
        run: chown -R root:root .
      - if: matrix.job == 'platforms'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ (github.event_name == 'schedule' || inputs.long) && '--long' || '' }} ${{ matrix.job }}
        env:
          # Firefox does not start as root in a home that belongs to another user.
          HOME: /root
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.job }}
          path: |
            dist/test-times
            dist/screenshots
          retention-days: 14
