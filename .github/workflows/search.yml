# Whole nodes with new seeds, every night. The log of a failure ends with the command that runs it again.
# This workflow has not run on GitHub yet.
name: Search

on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 80
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm run search -- --minutes 60 --go-on
