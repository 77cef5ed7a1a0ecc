package main

import (
	"context"
	"errors"
	"log/slog"

	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// grpcServer uses the same limiters and keys as httpServer, so a customer has one limit for both.
func (s *service) grpcServer() (*grpc.Server, error) {
	invalidKeys, err := grpclimit.New(s.invalidKeys,
		grpclimit.WithKey(grpclimit.KeyByPeer(s.config.proxies...)),
		grpclimit.WithCost(func(ctx context.Context, _ string, _ any) int64 { return s.invalidKeyCost(apiKeyOf(ctx)) }))
	if err != nil {
		return nil, err
	}
	keyByMetadata := grpclimit.KeyByMetadata("api-key")
	customers, err := grpclimit.New(s.limiter,
		grpclimit.WithKey(func(ctx context.Context, method string) (string, error) {
			apiKey, err := keyByMetadata(ctx, method)
			return digest(apiKey), err
		}),
		grpclimit.WithKeyCode(codes.Unauthenticated),
		grpclimit.WithRefunds(),
		grpclimit.WithObserver(func(_ context.Context, _ string, r ratelimit.Result, err error) {
			s.metrics.recordDecision("grpc", r, err)
		}))
	if err != nil {
		return nil, err
	}

	server := grpc.NewServer(append(invalidKeys.ServerOptions(), customers.ServerOptions()...)...)
	server.RegisterService(&pricesDesc, s)
	s.health = health.NewServer() // grpclimit exempts health checks
	healthpb.RegisterHealthServer(server, s.health)
	return server, customers.Check(server)
}

// apiKeyOf returns the API key of a call, or "" unless it has exactly one.
func apiKeyOf(ctx context.Context) string {
	if keys := metadata.ValueFromIncomingContext(ctx, "api-key"); len(keys) == 1 {
		return keys[0]
	}
	return ""
}

// Get returns the price of a product.
func (s *service) Get(ctx context.Context, product *wrapperspb.StringValue) (*wrapperspb.StringValue, error) {
	s.customers.add(apiKeyOf(ctx))
	price, err := s.prices.Get(ctx, product.Value)
	switch {
	case errors.Is(err, lru.ErrNotFound):
		return nil, status.Error(codes.NotFound, "no such product")
	case err != nil && ctx.Err() != nil:
		// Do not refund a call that the client abandoned, because it still reached the database.
		return nil, status.FromContextError(ctx.Err()).Err()
	case err != nil:
		// Refund the call, because it failed through no fault of the customer.
		if err := grpclimit.Refund(ctx); err != nil {
			slog.Warn("refund failed", "error", err)
		}
		return nil, status.Error(codes.Unavailable, "the database is unavailable")
	}
	return wrapperspb.String(price), nil
}

// The rest of this file replaces the code that protoc would generate from
//
//	service Prices { rpc Get(google.protobuf.StringValue) returns (google.protobuf.StringValue); }

const getMethod = "/shop.Prices/Get"

var pricesDesc = grpc.ServiceDesc{
	ServiceName: "shop.Prices",
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{{
		MethodName: "Get",
		Handler: func(s any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			product := new(wrapperspb.StringValue)
			if err := decode(product); err != nil {
				return nil, err
			}
			return intercept(ctx, product, &grpc.UnaryServerInfo{Server: s, FullMethod: getMethod}, func(ctx context.Context, _ any) (any, error) {
				return s.(*service).Get(ctx, product)
			})
		},
	}},
}
