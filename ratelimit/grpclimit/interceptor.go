package grpclimit

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/gate"
	"google.golang.org/grpc"
)

// Interceptor limits the calls of a server or a client. Make it with New or NewRules. The zero
// Interceptor passes all calls. It is safe for concurrent use.
//
// Calls of the health service, grpc.health.v1.Health, pass unless a rule names that service or one of
// its methods. A liveness probe that is refused would restart a healthy server.
type Interceptor struct {
	// NoEncoding has no effect.
	NoEncoding hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	by    map[string]*policy // policies by "/service/method" or "/service/"
	other *policy            // policy for all other methods, or nil

	refunds bool // some policy has WithRefunds, so the handlers of unlimited methods may call Refund too
	wraps   bool // some policy gives handlers a context of its own: it has WithRefunds, WithSlots or WithMeter
}

// New returns an interceptor that calls d for every unary call and every new stream, except for
// health checks. It returns an error if d is nil or an option is wrong.
func New(d ratelimit.Decider, opts ...Option) (*Interceptor, error) {
	p, err := newPolicy("New", d, opts)
	if err != nil {
		return nil, err
	}
	return &Interceptor{other: p, refunds: p.refunds, wraps: p.refunds || p.stack != nil}, nil
}

// Rule is the limit for some methods.
type Rule struct {
	// Method is "/package.Service/Method", "/package.Service/*" for all methods of a service, or "*"
	// for all services except the health service. The first slash and the star after a slash may be
	// left out.
	Method string
	// Limiter decides. If rules share a limiter, they also share its keys. To exempt methods from a
	// wider rule, use a ratelimit.Keyed with ratelimit.Unlimited.
	Limiter ratelimit.Decider
	// Options are those of New.
	Options []Option
}

// methodPattern captures the service and the method, which is empty for a whole service.
var methodPattern = regexp.MustCompile(`^/?([\w.-]+)/(?:([\w-]*)|\*)$`)

// NewRules returns an interceptor with a limit for each rule. Only the most specific rule applies
// to a call, and calls without a rule pass. NewRules returns an error for a Method that is malformed
// or repeated, and if two rules with the default key and different limits would share their keys in
// Redis. [Interceptor.Check] finds a Method that is misspelled.
func NewRules(rules ...Rule) (*Interceptor, error) {
	by := map[string]*policy{}
	var byAddress []ratelimit.Decider // other key functions cannot be compared
	for i, rule := range rules {
		name := strings.TrimSpace(rule.Method)
		if m := methodPattern.FindStringSubmatch(name); m != nil {
			name = "/" + m[1] + "/" + m[2]
		} else if name == "*" || name == "/*" || name == "/" {
			name = "*"
		} else {
			return nil, fmt.Errorf(`grpclimit: method of rule %d is %q, want "/package.Service/Method", "/package.Service/*" or "*"`, i, rule.Method)
		}
		if by[name] != nil {
			return nil, fmt.Errorf("grpclimit: method of rule %d is %q, want one that no earlier rule has", i, rule.Method)
		}
		var err error
		by[name], err = newPolicy(fmt.Sprint("rule ", i), rule.Limiter, rule.Options)
		if err != nil {
			return nil, err
		}
		if by[name].keyOf == nil {
			byAddress = append(byAddress, rule.Limiter)
		}
	}
	if err := gate.CheckRules(byAddress...); err != nil {
		return nil, fmt.Errorf("grpclimit: among the rules, %w", err)
	}

	in := &Interceptor{by: by, other: by["*"]}
	for _, p := range by {
		in.refunds = in.refunds || p.refunds
		in.wraps = in.wraps || p.refunds || p.stack != nil
	}
	delete(by, "*")
	return in, nil
}

// healthService begins the names of the methods that only a rule of their own limits.
const healthService = "/grpc.health.v1.Health/"

// policyOf returns the policy of the most specific rule for method, or nil if no rule applies.
func (in *Interceptor) policyOf(method string) *policy {
	if len(in.by) > 0 {
		if p := in.by[method]; p != nil {
			return p
		}
		if p := in.by[method[:strings.LastIndexByte(method, '/')+1]]; p != nil {
			return p
		}
	}
	if strings.HasPrefix(method, healthService) {
		return nil
	}
	return in.other
}

// Check returns an error for each rule that applies to no method of server, and for each use of
// WithMessages that applies to no stream. Call it after you have registered the services.
func (in *Interceptor) Check(server *grpc.Server) error {
	var methods []string
	streams := map[*policy]bool{} // for each policy that applies to a method: whether it applies to a stream
	for service, info := range server.GetServiceInfo() {
		for _, m := range info.Methods {
			name := "/" + service + "/" + m.Name
			p := in.policyOf(name)
			methods = append(methods, name)
			streams[p] = streams[p] || m.IsClientStream || m.IsServerStream
		}
	}
	slices.Sort(methods)

	var errs []error
	check := func(name string, p *policy) {
		if stream, applies := streams[p]; !applies {
			errs = append(errs, fmt.Errorf("grpclimit: the rule for %q applies to no method, want one of %q", name, methods))
		} else if p.messages != nil && !stream {
			errs = append(errs, fmt.Errorf("grpclimit: the rule for %q has WithMessages, but applies to no stream", name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(in.by)) {
		check(name, in.by[name])
	}
	if in.other != nil {
		check("*", in.other)
	}
	return errors.Join(errs...)
}
