# Shortcuts for common commands. CONTRIBUTING.md says which checks a change needs.

FUZZTIME ?= 5s

.PHONY: test test-long fmt check fuzz bench ci

# Test every module in the workspace, unlike go test ./..., which tests only the root module.
test:
	go test work

# Like test, but run sweeps and simulations at full size, as CI does.
test-long:
	DISTKIT_LONG_TESTS=1 go test work

# Format every module with the gofumpt version that tools/go.mod pins.
fmt:
	"$$(GOWORK=off go -C tools tool -n gofumpt)" -w .

# Check formatting, and run the linters and library tests. PKG=lru limits them to one package.
check:
	.ci/check $(PKG)

# Run each fuzz target for FUZZTIME. PKG=lru limits this to one package.
fuzz:
	FUZZTIME=$(FUZZTIME) .ci/fuzz $(PKG)

# Compare distkit with other libraries. PKG=lru limits this to one package.
bench:
	go -C bench run . $(PKG)

# Run the full CI suite, which installs Debian packages.
ci:
	.ci/run
