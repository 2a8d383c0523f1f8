package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

func init() {
	scenarios["token"] = token
}

// token creates a token, expects its policy to be enforced, and deletes it.
func token(r *run) error {
	client := r.fresh(r.Agent)
	// A token that a failed scenario leaves behind expires.
	wanted := &api.ACLToken{Policies: []*api.ACLLink{{Name: r.Args["policy"]}}, ExpirationTTL: 2 * time.Minute}
	created, _, err := client.ACL().TokenCreate(wanted, r.write())
	if err != nil {
		return err
	}
	// Any server may resolve a token, so it is usable once all have applied it.
	for _, server := range strings.Split(r.Args["servers"], ",") {
		if err := awaitToken(r, r.shared(server), created.AccessorID); err != nil {
			return err
		}
	}
	as := (&api.WriteOptions{Token: created.SecretID}).WithContext(r.ctx)
	if _, err := client.KV().Put(&api.KVPair{Key: r.Args["allowed"]}, as); err != nil {
		return err
	}
	_, err = client.KV().Put(&api.KVPair{Key: r.Args["forbidden"]}, as)
	if err == nil {
		return fmt.Errorf("a token without permission wrote %s", r.Args["forbidden"])
	}
	if !strings.Contains(err.Error(), "Permission denied") {
		return err
	}
	_, err = client.ACL().TokenDelete(created.AccessorID, r.write())
	return err
}

func awaitToken(r *run, server *api.Client, accessor string) error {
	return r.watch("the new token", func(options *api.QueryOptions) (bool, *api.QueryMeta, error) {
		options.AllowStale = true
		tokens, meta, err := server.ACL().TokenList(options)
		for _, listed := range tokens {
			if listed.AccessorID == accessor {
				return true, meta, nil
			}
		}
		return false, meta, err
	})
}
