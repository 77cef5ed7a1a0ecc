// Package status has an application's error type with the same name as gRPC's.
package status

// Error quotes a credential.
type Error struct{}

func (*Error) Error() string { return "API key s3cret is suspended" }
