module github.com/distkit/distkit/internal/dev/linearizability

go 1.27.0

replace github.com/distkit/distkit => ../../..

require (
	github.com/anishathalye/porcupine v1.3.1
	github.com/distkit/distkit v0.0.0
	github.com/stretchr/testify v1.12.1
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f // indirect
)
