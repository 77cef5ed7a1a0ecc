module github.com/distkit/distkit/internal/dev/curves

go 1.27.0

replace github.com/distkit/distkit => ../../..

require (
	github.com/distkit/distkit v0.0.0
	github.com/distkit/distkit/lru/redislru v0.0.0
	github.com/distkit/distkit/ratelimit/grpclimit v0.0.0
	github.com/distkit/distkit/ratelimit/redislimit v0.0.0
	github.com/redis/go-redis/v9 v9.24.1
	github.com/stretchr/testify v1.12.1
	google.golang.org/grpc v1.86.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace github.com/distkit/distkit/ratelimit/grpclimit => ../../../ratelimit/grpclimit

replace github.com/distkit/distkit/ratelimit/redislimit => ../../../ratelimit/redislimit

replace github.com/distkit/distkit/lru/redislru => ../../../lru/redislru
