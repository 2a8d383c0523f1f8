package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"
)

func init() {
	scenarios["put"] = put
	scenarios["watch"] = watchKey
	scenarios["lock"] = lock
}

func put(r *run) error {
	_, err := r.fresh(r.Agent).KV().Put(&api.KVPair{Key: r.Args["key"], Value: []byte(r.Args["value"])}, r.write())
	return err
}

// watchKey expects a write through one agent to wake a blocking query on another, then cancels a second query.
func watchKey(r *run) error {
	kv, key, value := r.shared(r.Agent).KV(), r.Args["key"], r.Args["value"]
	var index uint64
	woken := make(chan error, 1)
	go func() {
		woken <- r.watch("the write of "+key, func(options *api.QueryOptions) (bool, *api.QueryMeta, error) {
			pair, meta, err := kv.Get(key, options)
			if err != nil || pair == nil {
				return false, meta, err
			}
			index = meta.LastIndex
			return string(pair.Value) == value, meta, nil
		})
	}()
	if _, err := r.fresh(r.Args["writer"]).KV().Put(&api.KVPair{Key: key, Value: []byte(value)}, r.write()); err != nil {
		return err
	}
	if err := <-woken; err != nil {
		return err
	}
	brief, cancel := context.WithTimeout(r.ctx, 50*time.Millisecond)
	defer cancel()
	_, _, err := kv.Get(key, (&api.QueryOptions{WaitIndex: index}).WithContext(brief))
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// lock takes a lock with a session, and expects a second session to be refused meanwhile.
func lock(r *run) error {
	client := r.fresh(r.Agent)
	var sessions [2]string
	for i := range sessions {
		// A session that a failed scenario leaves behind expires and deletes its key.
		entry := &api.SessionEntry{TTL: "120s", Behavior: api.SessionBehaviorDelete, LockDelay: time.Millisecond}
		id, _, err := client.Session().CreateNoChecks(entry, r.write())
		if err != nil {
			return err
		}
		sessions[i] = id
	}
	for i, id := range sessions {
		acquired, _, err := client.KV().Acquire(&api.KVPair{Key: r.Args["key"], Session: id}, r.write())
		if err != nil {
			return err
		}
		if acquired != (i == 0) {
			return fmt.Errorf("session %d of 2: acquired is %v", i+1, acquired)
		}
	}
	for _, id := range sessions {
		if _, err := client.Session().Destroy(id, r.write()); err != nil {
			return err
		}
	}
	return nil
}
