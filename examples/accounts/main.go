// Command accounts is an HTTP service that embeds a pipeline. Any of its replicas takes bookings, and answers for any account.
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/millrace/millrace"
)

//go:embed pipeline.yaml
var pipeline string

func main() {
	flags := flag.NewFlagSet("accounts", flag.ExitOnError)
	listen := flags.String("listen", "127.0.0.1:8080", "address to serve, on loopback")
	brokers := flags.String("brokers", "127.0.0.1:9092", "address of a broker")
	data := flags.String("data", "data/a", "this replica's directory")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if err := serve(*listen, *brokers, *data); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serve runs a replica until a signal, or until its pipeline or its listener fails.
func serve(listen, brokers, data string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	p, err := millrace.Open(pipeline, millrace.Brokers(brokers), millrace.Data(data), millrace.Advertise("http://"+listener.Addr().String()+"/millrace"))
	if err != nil {
		return err
	}
	server, served := &http.Server{Handler: routes(p), ReadHeaderTimeout: 5 * time.Second}, make(chan error, 1)
	go func() {
		defer stop()
		served <- server.Serve(millrace.LimitConnections(listener))
	}()
	err = errors.Join(p.Run(ctx), p.Close(), server.Shutdown(context.Background()))
	if failed := <-served; failed != http.ErrServerClosed {
		return errors.Join(failed, err)
	}
	return err
}
