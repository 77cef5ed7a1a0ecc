// Package release makes a nested module fail to compile with a later release of the root module.
// Nested modules import internal packages, which can change in any release, so a mismatched pair
// might otherwise compile and misbehave.
package release

// UpgradeAllDistkitModulesTogether34 ends in the number that this release will have in .ci/releases, so
// it is renamed after each release. The compiler then reports the old name as undefined, which tells
// users what to do.
const UpgradeAllDistkitModulesTogether34 = true
