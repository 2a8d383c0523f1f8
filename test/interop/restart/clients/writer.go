// Writes and watches with the official client, which its environment configures. Prints one line per request.
package main

import (
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		panic(err)
	}
	go watch(client)
	for ; ; time.Sleep(50 * time.Millisecond) {
		start := time.Now()
		if _, err := client.KV().Put(&api.KVPair{Key: "go", Value: []byte("1")}, nil); err != nil {
			fmt.Println("failed", err)
		} else {
			fmt.Println("ok", time.Since(start).Milliseconds())
		}
	}
}

func watch(client *api.Client) {
	for index := uint64(0); ; time.Sleep(50 * time.Millisecond) {
		entries, meta, err := client.Health().Service("api", "", true, &api.QueryOptions{WaitIndex: index})
		if err != nil || len(entries) != 1 {
			fmt.Println("failed to watch:", len(entries), "instances,", err)
		} else {
			index = meta.LastIndex
		}
	}
}
