// Serves three of Nomad's paths on Go's HTTP server, as the reference for how an agent must
// respond to malformed requests.
//
//	goserver ADDRESS
//
// prints its address, and exits when standard input closes.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
)

func refuse(w http.ResponseWriter, text string) {
	w.WriteHeader(http.StatusBadRequest)
	io.WriteString(w, text)
}

func monitor(w http.ResponseWriter, r *http.Request) {
	refuse(w, "Unknown log level: "+r.URL.Query().Get("log_level"))
}

func join(w http.ResponseWriter, r *http.Request) {
	refuse(w, "missing address to join")
}

func regions(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	io.WriteString(w, `["global"]`)
}

func main() {
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(404) })
	mux.HandleFunc("/v1/agent/monitor", monitor)
	mux.HandleFunc("/v1/agent/join", join)
	mux.HandleFunc("/v1/regions", regions)
	go http.Serve(listener, mux)
	fmt.Println(listener.Addr())
	io.Copy(io.Discard, os.Stdin)
}
