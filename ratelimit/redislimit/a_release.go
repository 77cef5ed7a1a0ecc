package redislimit

import "github.com/distkit/distkit/internal/release"

// If this does not compile, run: go get github.com/distkit/distkit/...@latest
//
// This file's name sorts first, because the compiler prints only the first ten errors.
const _ = release.UpgradeAllDistkitModulesTogether34
