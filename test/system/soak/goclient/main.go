// Command goclient runs scenarios with Consul's official Go client for the production soak test.
// It reads one JSON request per line on stdin and writes one JSON result per line on stdout.
// A scenario is one file that adds itself to `scenarios`.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

const scenarioTimeout = 60 * time.Second

type request struct {
	ID       int
	Scenario string
	Agent    string
	Args     map[string]string
}

type result struct {
	ID    int
	Error string
	// Connections opened since the previous result.
	Connections int64
}

// run is one execution of a scenario.
type run struct {
	request
	ctx     context.Context
	cleanup []func()
}

var (
	scenarios   = map[string]func(*run) error{}
	connections atomic.Int64
	pooled      sync.Map
)

func main() {
	var output sync.Mutex
	decoder, encoder := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var next request
		if decoder.Decode(&next) != nil {
			return
		}
		go func() {
			done := result{ID: next.ID}
			if err := execute(next); err != nil {
				done.Error = err.Error()
			}
			done.Connections = connections.Swap(0)
			output.Lock()
			defer output.Unlock()
			_ = encoder.Encode(done)
		}()
	}
}

func execute(next request) error {
	scenario, ok := scenarios[next.Scenario]
	if !ok {
		return fmt.Errorf("unknown scenario %q", next.Scenario)
	}
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	r := &run{request: next, ctx: ctx}
	err := scenario(r)
	cancel()
	for _, cleanup := range r.cleanup {
		cleanup()
	}
	return err
}

// newClient takes the CA file, the scheme and the token from the CONSUL_* environment variables.
func newClient(address string) (client *api.Client, closeIdle func()) {
	config := api.DefaultConfig()
	config.Address = address
	// The default of 10 s is too short on a busy machine.
	config.Transport.TLSHandshakeTimeout = scenarioTimeout
	dial := config.Transport.DialContext
	config.Transport.DialContext = func(ctx context.Context, network, to string) (net.Conn, error) {
		conn, err := dial(ctx, network, to)
		if err == nil {
			connections.Add(1)
		}
		return conn, err
	}
	client, err := api.NewClient(config)
	if err != nil {
		panic(err)
	}
	return client, config.Transport.CloseIdleConnections
}

// fresh returns a client whose connection is closed when the scenario ends.
func (r *run) fresh(address string) *api.Client {
	client, closeIdle := newClient(address)
	r.cleanup = append(r.cleanup, closeIdle)
	return client
}

// shared returns a client whose HTTP/2 connection lasts for the whole soak test.
func (r *run) shared(address string) *api.Client {
	client, ok := pooled.Load(address)
	if !ok {
		created, _ := newClient(address)
		client, _ = pooled.LoadOrStore(address, created)
	}
	return client.(*api.Client)
}

func (r *run) write() *api.WriteOptions {
	return (&api.WriteOptions{}).WithContext(r.ctx)
}

func (r *run) query() *api.QueryOptions {
	return (&api.QueryOptions{}).WithContext(r.ctx)
}

// watch repeats a blocking query until `read` reports the expected result. Its wait time is
// longer than the scenario's timeout, so a missed wake-up is an error.
func (r *run) watch(what string, read func(*api.QueryOptions) (bool, *api.QueryMeta, error)) error {
	options := r.query()
	for {
		reached, meta, err := read(options)
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("blocking query never reported %s", what)
		}
		if err != nil || reached {
			return err
		}
		options.WaitIndex = meta.LastIndex
	}
}
