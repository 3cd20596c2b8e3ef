name: Test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    container:
      image: debian:13
      options: --init # Reaps the daemons that the tests stop.
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: tests/run
