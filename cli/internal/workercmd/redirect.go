package workercmd

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// maxRedirects allows for workers that disagree for a moment about who has a shard.
const maxRedirects = 5

// redirect is a console's answer that another worker has the rows.
type redirect struct{ location string }

func (r *redirect) Error() string { return "redirect to " + r.location }

// follow returns a client of the console to which c, or a console after it, has referred. If that one does
// not get the login, withheld tells the user what to do about it.
//
// The address comes from the pipeline's group, where any member can claim any. So the command takes only the
// host and the mount point from it, and repeats its own request there. A password or a link's token is never passed on. A token
// from a file is, if the address is on the host that the user named or has a certificate of the user's CA.
func (c *console) follow(location string) (peer *console, withheld string, err error) {
	from, _ := url.Parse(c.origin)
	to, err := url.Parse(location)
	var base string
	if err == nil {
		base = to.Scheme + "://" + to.Host
		if mountPoint, _, found := strings.Cut(to.EscapedPath(), pipelinesPath); found {
			base += mountPoint
		}
	}
	if pipeview.Base(base) == "" || httpguard.Local(to.Hostname()) && !httpguard.Local(from.Hostname()) {
		return nil, "", fmt.Errorf("the console at %s refers to %.100q, which cannot be a worker's console; check that worker's --admin-advertise", c.origin, location)
	}
	peer = new(*c)
	peer.origin = base
	sameHost := to.Hostname() == from.Hostname() || httpguard.Local(to.Hostname())
	switch {
	case len(c.header) == 0 || peer.origin == c.origin:
	case !c.fileToken:
		withheld = "give a token of --admin-token-file as --token-file: no other login is passed on"
	case !sameHost && !c.ownCA:
		withheld = "give the workers' CA as --tls-ca: without it the token is passed on to no other host"
	}
	if withheld != "" {
		peer.header = nil
	}
	return peer, withheld, nil
}

// explain adds the remedy to a failure of c. first is the console that the user has named.
func (c *console) explain(err error, first *console, withheld string) error {
	switch {
	case errors.Is(err, errUnreachable) && c == first:
		return fmt.Errorf("%w; check that the pipeline runs, and give the address that it printed as --console", err)
	case errors.Is(err, errUnreachable):
		return fmt.Errorf("%w; that worker has the rows, so try again if it has just failed, or check its --admin-advertise", err)
	case errors.Is(err, errNoLogin) && withheld != "":
		return fmt.Errorf("the console at %s has the rows and needs a login; %s", c.origin, withheld)
	case errors.Is(err, errNoLogin):
		return fmt.Errorf("the console at %s needs a login: add --token-file, or --user and --password-file", c.origin)
	}
	return err
}
