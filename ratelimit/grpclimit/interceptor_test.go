package grpclimit_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

func rule(method string, perDay int64, opts ...grpclimit.Option) grpclimit.Rule {
	return grpclimit.Rule{Method: method, Limiter: keyed(ratelimit.PerDay(perDay)), Options: append([]grpclimit.Option{byPeer}, opts...)}
}

func TestRulePrecedence(t *testing.T) {
	for _, c := range []struct {
		rules      []grpclimit.Rule
		gets, puts int
	}{
		{[]grpclimit.Rule{rule(get, 1)}, 1, 5},
		{[]grpclimit.Rule{rule("*", 3), rule(" test.Store/Get ", 1)}, 1, 3},
		{[]grpclimit.Rule{rule("/*", 3), rule("/test.Store/*", 2), rule(get, 1)}, 1, 2},
		{[]grpclimit.Rule{rule("test.Store/", 4)}, 4, 0},
	} {
		conn := loopbackServer(t, must(grpclimit.NewRules(c.rules...))).dial(t)
		allowed := func(method string) (n int) {
			for range 5 {
				if conn.call(t.Context(), method, 1).code == codes.OK {
					n++
				}
			}
			return n
		}
		assert.Equal(t, []int{c.gets, c.puts}, []int{allowed(get), allowed(put)}, c.rules[0].Method)
	}
}

func TestRulesThatNeverApply(t *testing.T) {
	for _, method := range []string{"", "Get", "test.Store.Get", "/test.Store", "/test.Store/Get*", "/*/Get", "/test.Store/Get/", "POST /test.Store/Get"} {
		_, err := grpclimit.NewRules(rule(method, 1))
		assert.ErrorContains(t, err, fmt.Sprintf(`rule 0 is %q, want "/package.Service/Method"`, method))
	}
	_, err := grpclimit.NewRules(rule("/test.Store/", 1), rule("test.Store/*", 2))
	assert.ErrorContains(t, err, "duplicates an earlier rule")

	messages := grpclimit.WithMessages(keyed(ratelimit.PerDay(1)), 0)
	server := loopbackServer(t, new(grpclimit.Interceptor)).Server
	assert.NoError(t, must(grpclimit.NewRules(rule(get, 1), rule("*", 1, messages))).Check(server))
	assert.EqualError(t, must(grpclimit.NewRules(rule("/Store/*", 1), rule(get, 1, messages))).Check(server),
		`grpclimit: the rule for "/Store/" matches no registered method, want one of ["/grpc.health.v1.Health/Check" "/grpc.health.v1.Health/List" "/grpc.health.v1.Health/Watch" "/test.Store/Get" "/test.Store/Put" "/test.Store/Upload"]`+"\n"+
			`grpclimit: the rule for "/test.Store/Get" has WithMessages, but matches no streaming method`)
}

func TestBadOptions(t *testing.T) {
	k := keyed(ratelimit.PerDay(1))
	for want, option := range map[string]grpclimit.Option{
		"is nil":                       nil,
		"WithKey must not be nil":      grpclimit.WithKey(grpclimit.Join(grpclimit.KeyByMethod(), nil)),
		"WithCost must not be nil":     grpclimit.WithCost(nil),
		"WithObserver must not be nil": grpclimit.WithObserver(nil),
		"WithMessages must not be nil": grpclimit.WithMessages((*ratelimit.Keyed)(nil), 0),
		"message wait is -1ns":         grpclimit.WithMessages(k, -1),
		"WithKeyCode is OK":            grpclimit.WithKeyCode(codes.OK),
		"WithKeyCode is Code(":         grpclimit.WithKeyCode(401),
	} {
		_, err := grpclimit.New(k, option)
		assert.ErrorContains(t, err, want)
	}
	_, err := grpclimit.NewRules(grpclimit.Rule{Method: get})
	assert.EqualError(t, err, "grpclimit: limiter for rule 0 must not be nil")
}

// Health checks are limited only by a rule that names them, because rejecting a liveness probe
// would get a healthy server restarted.
func TestHealthChecksExemptByDefault(t *testing.T) {
	probe := func(limit *grpclimit.Interceptor) (check, watch codes.Code) {
		c := loopbackServer(t, limit).dial(t)
		c.call(t.Context(), get, 1)
		health := healthpb.NewHealthClient(c)
		for range 2 {
			_, err := health.Check(t.Context(), new(healthpb.HealthCheckRequest))
			check = status.Code(err)
			_, err = must(health.Watch(t.Context(), new(healthpb.HealthCheckRequest))).Recv()
			watch = status.Code(err)
		}
		return check, watch
	}
	for name, c := range map[string]struct {
		limit        *grpclimit.Interceptor
		check, watch codes.Code
	}{
		"at the limit":   {limit: must(grpclimit.New(keyed(ratelimit.PerDay(1)), byPeer))},
		"store is down":  {limit: must(grpclimit.New(stubDecider{err: errors.New("down")}, byPeer))},
		"no key":         {limit: must(grpclimit.New(keyed(ratelimit.PerDay(9)), grpclimit.WithKey(grpclimit.KeyByMetadata("account"))))},
		"a rule for all": {limit: must(grpclimit.NewRules(rule("*", 1)))},
		"its service":    {must(grpclimit.NewRules(rule("/grpc.health.v1.Health/*", 1))), exhausted, exhausted},
		"one method":     {must(grpclimit.NewRules(rule("*", 1), rule("/grpc.health.v1.Health/Watch", 1))), codes.OK, exhausted},
	} {
		check, watch := probe(c.limit)
		assert.Equal(t, c.check, check, name)
		assert.Equal(t, c.watch, watch, name)
	}
}

func TestMisspelledRules(t *testing.T) {
	for method, want := range map[string]string{
		"/grpc.health.v1.Health/Chek":  "grpc.health.v1.Health has no method Chek",
		"/grpc.health.v1.Health/check": "has no method check",
		"/grpc.health.v1.health/*":     "want the service name grpc.health.v1.Health",
		"/Health/Check":                "want the service name grpc.health.v1.Health",
	} {
		_, err := grpclimit.NewRules(rule(method, 1))
		assert.ErrorContains(t, err, want)
	}
	_, err := grpclimit.NewRules(rule("/proxied.v1.Health/Anything", 1))
	assert.NoError(t, err, "a proxy has no generated code")
}
