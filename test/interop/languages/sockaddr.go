// Expands address templates with Consul's go-sockaddr, on the interfaces of its input instead of the machine's.
package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/go-sockaddr/template"
)

func main() {
	var input struct {
		Interfaces []struct {
			Name, Address string
			PrefixLength  int
			Internal      bool
		}
		Templates []string
	}
	if err := json.NewDecoder(os.Stdin).Decode(&input); err != nil {
		panic(err)
	}
	answers := []string{}
	for _, text := range input.Templates {
		var all sockaddr.IfAddrs
		for _, one := range input.Interfaces {
			flags := net.FlagUp | net.FlagBroadcast | net.FlagMulticast
			if one.Internal {
				flags = net.FlagUp | net.FlagLoopback
			}
			address := sockaddr.MustIPAddr(fmt.Sprintf("%s/%d", one.Address, one.PrefixLength))
			all = append(all, sockaddr.IfAddr{SockAddr: address, Interface: net.Interface{Name: one.Name, Flags: flags}})
		}
		answer, err := template.ParseIfAddrs(strings.Replace(text, "GetAllInterfaces", ".", 1), all)
		if err != nil {
			answer = "error"
		}
		answers = append(answers, answer)
	}
	json.NewEncoder(os.Stdout).Encode(answers)
}
