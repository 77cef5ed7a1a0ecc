name: ci
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  gate:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        stages: [check tests, releases, builds, race, service]
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false, fetch-depth: 0} # users install from the history, and the releases are in it
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version-file: go.work}
      - run: .ci/run ${{ matrix.stages }}
  platforms:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest, windows-latest]
        go: ["1.26.x", stable]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version: "${{ matrix.go }}"}
      - run: go test $(bash .ci/library) # the gate tests the examples
        shell: bash
  oldest: # the root module needs no newer Go than its go.mod says
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env: {GOWORK: "off", GOTOOLCHAIN: local}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version-file: go.mod}
      - run: go test $(go list ./... | grep -v /internal/repocheck) # repocheck reads the workspace
  byteorder:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version-file: go.work}
      - run: sudo apt-get update && sudo apt-get install -y qemu-user-static
      - run: GOWORK=off GOARCH=s390x go test -short $(GOWORK=off go list ./... | grep -v /examples)
  small: # 32 bits, without unsafe and assembly
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version-file: go.work}
      - run: GOWORK=off GOARCH=386 go test -tags purego $(GOWORK=off go list ./... | grep -v /examples)
  weekly:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false, fetch-depth: 0} # users install from the history, and the releases are in it
      - uses: actions/setup-go@0aaccfd150d50ccaeb58ebd88d36e91967a5f35b # v5.4.0
        with: {go-version-file: go.work}
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.1.4 ./...
      - run: FUZZTIME=90s .ci/run
