package main

import (
	"bufio"
	"context"
	"errors"
	"hash/crc32"
	"net"
	"net/http"
	"sync"

	"github.com/grafana/dskit/flagext"
	"github.com/grafana/dskit/grpcclient"
	"github.com/grafana/dskit/middleware"
	"github.com/grafana/dskit/ring"
	"github.com/grafana/dskit/services"
	"google.golang.org/grpc"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

// ingester answers gRPC's health check, which stands for a write or a read.
type ingester struct {
	health.UnimplementedHealthServer
	lifecycler *ring.Lifecycler
}

// Check refuses a write during the shutdown, and still serves reads, as Loki's ingester does.
func (i ingester) Check(_ context.Context, request *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if request.Service == "write" && i.lifecycler.State() != services.Running {
		return nil, errors.New("the ingester is shutting down")
	}
	return &health.HealthCheckResponse{}, nil
}

// serveRequests starts the ingester at this address, and registers /push and /query.
func serveRequests(r *ring.Ring, lifecycler *ring.Lifecycler, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	health.RegisterHealthServer(server, ingester{lifecycler: lifecycler})
	go server.Serve(listener)

	var config grpcclient.Config
	flagext.DefaultValues(&config)
	options, err := config.DialOption(nil, nil, middleware.NoOpInvalidClusterValidationReporter)
	if err != nil {
		return err
	}
	var connections sync.Map
	call := func(ctx context.Context, address, service string) error {
		connect, _ := connections.LoadOrStore(address, sync.OnceValues(func() (*grpc.ClientConn, error) {
			return grpc.NewClient(address, options...)
		}))
		connection, err := connect.(func() (*grpc.ClientConn, error))()
		if err == nil {
			_, err = health.NewHealthClient(connection).Check(ctx, &health.HealthCheckRequest{Service: service})
		}
		return err
	}

	handle("/push", func(request *http.Request) error {
		var keys []uint32
		for lines := bufio.NewScanner(request.Body); lines.Scan(); {
			keys = append(keys, crc32.ChecksumIEEE(lines.Bytes()))
		}
		return ring.DoBatchWithOptions(request.Context(), ring.WriteNoExtend, r, keys, func(to ring.InstanceDesc, _ []int) error {
			return call(request.Context(), to.Addr, "write")
		}, ring.DoBatchOptions{})
	})
	handle("/query", func(request *http.Request) error {
		set, err := r.GetReplicationSetForOperation(ring.Read)
		if err != nil {
			return err
		}
		_, err = ring.DoUntilQuorum(request.Context(), set, ring.DoUntilQuorumConfig{}, func(ctx context.Context, from *ring.InstanceDesc) (bool, error) {
			return true, call(ctx, from.Addr, "read")
		}, func(bool) {})
		return err
	})
	return nil
}

func handle(path string, serve func(*http.Request) error) {
	http.HandleFunc(path, func(w http.ResponseWriter, request *http.Request) {
		if err := serve(request); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}
