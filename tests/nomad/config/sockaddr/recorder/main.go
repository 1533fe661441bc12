// Prints what go-sockaddr finds on this host: `host` the interfaces, `rfcs` the blocks that it
// knows, `eval` its answers to a JSON list of templates on standard input.
package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"

	sockaddr "github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/go-sockaddr/template"
)

type networkInterface struct {
	Name      string   `json:"name"`
	Index     int      `json:"index"`
	MTU       int      `json:"mtu"`
	Hardware  string   `json:"hardware"`
	Flags     string   `json:"flags"`
	Addresses []string `json:"addresses"`
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func host() any {
	interfaces, err := net.Interfaces()
	must(err)
	found := []networkInterface{}
	for _, one := range interfaces {
		addresses, err := one.Addrs()
		must(err)
		texts := []string{}
		for _, address := range addresses {
			texts = append(texts, address.String())
		}
		hardware, flags := one.HardwareAddr.String(), one.Flags.String()
		found = append(found, networkInterface{one.Name, one.Index, one.MTU, hardware, flags, texts})
	}
	routes, err := sockaddr.NewRouteInfo()
	must(err)
	name, err := routes.GetDefaultInterfaceName()
	if err != nil {
		name = ""
	}
	return map[string]any{"interfaces": found, "default_interface": name}
}

func rfcs() any {
	found := map[uint][]string{}
	for number, blocks := range sockaddr.KnownRFCs() {
		for _, block := range blocks {
			text, err := sockaddr.Attr(block, "hex")
			must(err)
			bits, err := sockaddr.Attr(block, "mask_bits")
			must(err)
			found[number] = append(found[number], text+"/"+bits)
		}
	}
	return found
}

func evaluate() any {
	var templates []string
	must(json.NewDecoder(os.Stdin).Decode(&templates))
	answers := [][3]string{}
	for _, text := range templates {
		output, reason := "", ""
		func() {
			defer func() {
				if found := recover(); found != nil {
					reason = fmt.Sprint("panic: ", found)
				}
			}()
			var err error
			if output, err = template.Parse(text); err != nil {
				reason = err.Error()
			}
		}()
		answers = append(answers, [3]string{text, output, reason})
	}
	return answers
}

func main() {
	tasks := map[string]func() any{"host": host, "rfcs": rfcs, "eval": evaluate}
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetEscapeHTML(false)
	must(encoder.Encode(tasks[os.Args[1]]()))
}
