# Builds the packages for a tag, attests them, and attaches them to a draft release. See CONTRIBUTING.md.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write # to create the draft release
  id-token: write # to get the certificate that signs the attestation
  attestations: write # to store the attestation
jobs:
  package:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version depends on the tags
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod # its toolchain, a patch of Go 1.27
          cache: false
      - name: Check that the tag matches the version
        run: test "v$(make -s version)" = "$GITHUB_REF_NAME"
      - name: Check that Go is the version for releases
        run: test "$(go env GOVERSION)" = "$(make -s release-go)"
      - name: Build the packages
        run: make package
      - name: Attest the packages
        uses: actions/attest@v4
        with:
          subject-path: bin/packages/*
      - name: Attach the packages
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sed '/^### Upgrading/,$d' CHANGELOG.md |
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file - bin/packages/*
