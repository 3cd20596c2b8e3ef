name: Packages
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  packages:
    runs-on: ubuntu-latest
    container: debian:13
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: deploy/packages --tag "$GITHUB_REF_NAME" build/packages
      - uses: actions/upload-artifact@v7
        with:
          name: quorate-${{ github.ref_name }}
          path: build/packages
          if-no-files-found: error
