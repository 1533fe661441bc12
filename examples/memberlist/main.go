// A minimal cluster member built on hashicorp/memberlist.
package main

import (
	"encoding/base64"
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

func main() {
	config := memberlist.DefaultLANConfig()
	flag.StringVar(&config.Name, "name", config.Name, "member name")
	flag.StringVar(&config.BindAddr, "bind", "127.0.0.1", "IP address to listen on")
	seeds := flag.String("join", "", "comma-separated addresses of members to join")
	flag.Func("key", "gossip key in Base64", func(text string) (err error) {
		config.SecretKey, err = base64.StdEncoding.DecodeString(text)
		return err
	})
	flag.Parse()

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)

	list, err := memberlist.Create(config)
	if err != nil {
		log.Fatal(err)
	}
	if *seeds != "" {
		if _, err := list.Join(strings.Split(*seeds, ",")); err != nil {
			log.Fatal(err)
		}
	}

	<-stop
	if err := list.Leave(5 * time.Second); err != nil {
		log.Fatal(err)
	}
}
