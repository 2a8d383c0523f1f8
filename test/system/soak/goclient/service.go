package main

import (
	"crypto/tls"
	"fmt"

	"github.com/hashicorp/consul/api"
)

func init() {
	scenarios["service"] = service
	scenarios["leaf"] = leaf
}

// service registers an instance with one agent and expects another agent to report its arrival and removal.
func service(r *run) error {
	agent, health := r.fresh(r.Agent).Agent(), r.shared(r.Args["observer"]).Health()
	name, id := r.Args["name"], r.Args["id"]
	listed := func(expected bool) error {
		what := fmt.Sprintf("%s with passing=%v", id, expected)
		return r.watch(what, func(options *api.QueryOptions) (bool, *api.QueryMeta, error) {
			entries, meta, err := health.Service(name, "", true, options)
			found := false
			for _, entry := range entries {
				found = found || entry.Service.ID == id
			}
			return found == expected, meta, err
		})
	}
	// An instance that a failed scenario leaves behind turns critical and is removed.
	check := &api.AgentServiceCheck{CheckID: id, TTL: "70s", DeregisterCriticalServiceAfter: "1m"}
	if err := agent.ServiceRegister(&api.AgentServiceRegistration{ID: id, Name: name, Port: 80, Check: check}); err != nil {
		return err
	}
	if err := agent.UpdateTTLOpts(id, "ok", api.HealthPassing, r.query()); err != nil {
		return err
	}
	if err := listed(true); err != nil {
		return err
	}
	if err := agent.ServiceDeregisterOpts(id, r.query()); err != nil {
		return err
	}
	return listed(false)
}

// leaf fetches a service's mesh certificate and checks that it matches its key.
func leaf(r *run) error {
	issued, _, err := r.fresh(r.Agent).Agent().ConnectCALeaf(r.Args["name"], r.query())
	if err != nil {
		return err
	}
	_, err = tls.X509KeyPair([]byte(issued.CertPEM), []byte(issued.PrivateKeyPEM))
	return err
}
