package main

import (
	"fmt"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/millrace/millrace"
	pb "github.com/millrace/millrace/examples/accounts/accountspb"
)

type service struct{ pipeline *millrace.Pipeline }

func routes(p *millrace.Pipeline) http.Handler {
	mux, s := http.NewServeMux(), service{p}
	mux.HandleFunc("POST /accounts/{id}", s.book)
	mux.HandleFunc("GET /accounts/{id}", s.show)
	mux.Handle("/millrace/", http.StripPrefix("/millrace", p.Handler()))
	return mux
}

// book answers once the booking is durable. The balance follows with the next commit.
func (s service) book(w http.ResponseWriter, r *http.Request) {
	cents, err := strconv.ParseInt(r.FormValue("cents"), 10, 32)
	if err != nil {
		http.Error(w, "cents must be a whole number of at most nine digits", http.StatusBadRequest)
		return
	}
	booking := &pb.Booking{Account: r.PathValue("id"), Cents: cents, At: timestamppb.Now()}
	if err := millrace.Send(r.Context(), s.pipeline, "bookings", booking); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusAccepted)
}

// show answers with an account's committed state, whichever replica has it.
func (s service) show(w http.ResponseWriter, r *http.Request) {
	found, err := millrace.Get[*pb.Account](r.Context(), s.pipeline, "accounts", r.PathValue("id"))
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case len(found) == 0:
		http.Error(w, "no such account", http.StatusNotFound)
	default:
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(w, protojson.Format(found[0]))
	}
}
