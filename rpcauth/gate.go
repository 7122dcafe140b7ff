package rpcauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// Rule holds the requirements of a procedure, which the gate checks before the request body is read.
type Rule struct {
	// AnyOf lists verbs of which the token must have at least one. For a verb with a glob, the gate ignores
	// the glob. The procedure must call Token.Require after it has read the name.
	AnyOf []Verb
	// Anyone admits every client with a valid token, regardless of its grants. It also admits a client whose
	// issuing keeper was revoked, so that the client can renew, and a client that a trust list has invalidated.
	// AnyOf must then be empty.
	Anyone bool
	// Mutates makes the gate audit allowed calls, too. Refusals are audited regardless of this field.
	Mutates bool
}

// RenewHeader is a response header that asks the client to renew its certificate and token now. The gate sets
// it if Token.SignerRevoked is true, because other nodes may reject such a client.
const RenewHeader = "Secgossip-Renew"

// Gate is HTTP middleware that authenticates and authorizes every RPC. It uses only the connection and the
// headers, so the body of a refused call is never read.
//
// An unauthenticated caller receives "unauthenticated" without a reason; the reason is in the audit record. Only a
// client that has proven its key and its own genuine token receives the reason. An authenticated caller that lacks a
// grant receives the name of the grant. The gate rate-limits callers that fail, but not callers that have succeeded.
type Gate struct {
	config  GateConfig
	limiter *limiter
	callers *callerCache
}

// GateConfig configures a Gate. Only Refuse is optional.
type GateConfig struct {
	Verifier *Verifier
	Rules    map[string]Rule // keyed by procedure path, "/package.Service/Method"
	Now      func() time.Time
	// Audit is called for each refusal, and before each allowed call whose rule has Mutates. Rate-limited
	// calls produce at most one record per second, which counts the skipped calls.
	Audit func(AuditRecord)
	// Refuse writes a refusal in the caller's RPC protocol. If it is nil, the gate writes a Connect unary
	// error: an HTTP status and a JSON object.
	Refuse func(w http.ResponseWriter, r *http.Request, verdict Verdict, message string)
}

// NewGate returns a gate. The error lists all problems of config.
func NewGate(config GateConfig) (*Gate, error) {
	var missing []error
	if config.Verifier == nil {
		missing = append(missing, errors.New("a gate needs a Verifier"))
	}
	if config.Now == nil {
		missing = append(missing, errors.New("a gate needs a clock"))
	}
	if config.Audit == nil {
		missing = append(missing, errors.New("a gate needs an Audit function for its refusals"))
	}
	for procedure, rule := range config.Rules {
		if (len(rule.AnyOf) == 0) != rule.Anyone {
			missing = append(missing, fmt.Errorf("the rule for %q names no verb", procedure))
		}
	}
	if len(missing) > 0 {
		return nil, errors.Join(missing...)
	}
	if config.Refuse == nil {
		config.Refuse = refuseUnary
	}
	return &Gate{config: config, limiter: newLimiter(), callers: newCallerCache()}, nil
}

// Wrap returns a handler that passes authorized requests to next, with the Principal in the request context.
func (g *Gate) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d := g.decide(r)
		if d.mustAudit {
			g.config.Audit(d.record)
		}
		if d.principal != nil && d.principal.Token.SignerRevoked(g.config.Verifier.trust) {
			w.Header().Set(RenewHeader, "now")
		}
		if d.record.Verdict != Allowed {
			g.config.Refuse(w, r, d.record.Verdict, d.message)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), principalKey{}, d.principal)))
	})
}

type decision struct {
	principal *Principal
	message   string // error text for a refused caller
	record    AuditRecord
	mustAudit bool
}

func (g *Gate) decide(r *http.Request) decision {
	now := g.config.Now()
	d := decision{record: AuditRecord{Time: now, Source: r.RemoteAddr}, mustAudit: true}
	refuse := func(verdict Verdict, message string, reason error) {
		d.record.Verdict, d.message, d.record.Reason = verdict, message, reason.Error()
	}
	// A path with escapes never matches a procedure, because the gate and the next handler could decode it differently.
	rule, exists := g.config.Rules[r.URL.Path]
	exists = exists && r.URL.RawPath == ""
	if exists {
		d.record.What = r.URL.Path
	}

	var err error
	wasChecked := g.limiter.runCheckIfAllowed(now, sourceOf(r.RemoteAddr), presentedKey(r), func() checkResult {
		d.principal, d.record.Who, err = g.authenticate(r, now)
		switch {
		case err == nil:
			return checkPassed
		case d.principal != nil:
			return checkSignerRevoked
		}
		return checkFailed
	})
	switch {
	case !wasChecked:
		refuse(ResourceExhausted, "too many failed attempts from this address; wait a little", errTooManyFailures)
		d.record.Skipped, d.mustAudit = g.limiter.shouldAuditThrottled(now)
		return d
	case d.principal != nil && (err == nil || exists && rule.Anyone): // admitted
	case errors.As(err, new(ownTokenError)):
		refuse(Unauthenticated, DescribeRefusal(err), err)
		return d
	default:
		refuse(Unauthenticated, string(Unauthenticated), err)
		return d
	}
	token := d.principal.Token
	d.record.Token = token.IDText()
	switch {
	case !exists:
		refuse(Unimplemented, "no such procedure", errNoProcedure)
	case !rule.Anyone && !slices.ContainsFunc(rule.AnyOf, func(v Verb) bool { return hasVerb(token.Grants, v) }):
		err := &GrantError{Subject: token.Subject, Need: grantsOfVerbs(rule.AnyOf), Have: token.Grants}
		refuse(PermissionDenied, err.Error(), err)
	default:
		d.record.Verdict, d.mustAudit = Allowed, rule.Mutates
	}
	return d
}

var (
	errTooManyFailures = errors.New("too many failed attempts")
	errNoProcedure     = errors.New("no such procedure")
)

// grantsOfVerbs converts verbs to grants for an error message. A verb that takes a glob gets the placeholder GLOB.
func grantsOfVerbs(verbs []Verb) []Grant {
	var out []Grant
	for _, verb := range verbs {
		if slices.Contains(globVerbs, verb) {
			verb += "GLOB"
		}
		out = append(out, Grant(verb))
	}
	return out
}

// refuseUnary writes a refusal as a Connect unary error.
func refuseUnary(w http.ResponseWriter, _ *http.Request, verdict Verdict, message string) {
	status := http.StatusUnauthorized
	switch verdict {
	case PermissionDenied:
		status = http.StatusForbidden
	case ResourceExhausted:
		status = http.StatusTooManyRequests
	case Unimplemented:
		status = http.StatusNotImplemented
	}
	body, err := json.Marshal(struct {
		Code    Verdict `json:"code"`
		Message string  `json:"message"`
	}{verdict, message})
	if err != nil {
		panic("internal error: encoding a refusal: " + err.Error()) // two strings always encode
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(body) // an error only means that the caller has disconnected
}
