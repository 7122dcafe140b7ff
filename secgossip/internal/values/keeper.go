package values

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// requestTimeout limits the stream that carries a request to a keeper. The keeper syncs before and after it
	// signs.
	requestTimeout = 3 * syncTimeout

	// renewBefore is how long before a keeper's issuer certificate expires another keeper signs that keeper's values
	// again.
	renewBefore = 30 * 24 * time.Hour
)

var (
	// ErrNotSet is returned if no keeper has accepted a request. Nothing has changed.
	ErrNotSet = errors.New("nothing was changed")

	// ErrUnconfirmed is returned if a keeper received a request and did not answer. The value may have been set.
	ErrUnconfirmed = errors.New("the value may have been set")
)

// Result is the answer of a keeper to a request.
type Result struct {
	CurrentValue *Value // the value that is stored after the request
	FormerValue  *Value // the value that the request has replaced; nil if there was none

	// IsAccepted is false if CurrentValue comes from another request with the same or a higher number. The client
	// then signs a new request.
	IsAccepted bool
}

// Set passes the signed request of a client to this node if it is a keeper, and otherwise to the live keepers in turn.
// The same request can be sent again: it never creates a second value.
func (x *Exchange) Set(ctx context.Context, request []byte, client ed25519.PublicKey) (Result, error) {
	req, err := x.verifier().VerifyValue(request, x.config.Now())
	if err != nil {
		return Result{}, err
	}
	if !client.Equal(req.Token.Key) {
		return Result{}, fmt.Errorf("value: %w", persist.ErrNotYours)
	}
	if x.IsKeeper() {
		return x.Accept(ctx, req)
	}
	outcome, reasons := ErrNotSet, []string{}
	for _, keeper := range x.liveKeepers() {
		result, isSent, err := x.askKeeper(ctx, keeper, request, req)
		if err == nil {
			return result, nil
		}
		if refusal, ok := errors.AsType[wire.Refusal](err); ok && refusal.Text != "" {
			err = errors.New(refusal.Text)
		} else if isSent {
			outcome = ErrUnconfirmed
		}
		reasons = append(reasons, fmt.Sprintf("keeper %s: %v", keeper.Name, err))
	}
	if len(reasons) == 0 {
		return Result{}, fmt.Errorf("no keeper that stores values is alive: %w", ErrNotSet)
	}
	return Result{}, fmt.Errorf("%s; %w", strings.Join(reasons, "; "), outcome)
}

// askKeeper sends a request to a keeper and verifies the answer: the former value, if the request replaced one, and
// the present value. isSent reports whether the keeper may have received the request.
func (x *Exchange) askKeeper(ctx context.Context, keeper *guard.Peer, request []byte, req *rpcauth.ValueChange) (result Result, isSent bool, err error) {
	var items [][]byte
	err = x.config.Transport.WithStream(ctx, keeper, wire.PurposeValues, requestTimeout, func(conn net.Conn) (err error) {
		isSent = true
		if err = wire.WriteFrame(conn, wire.FrameValueRequest, request); err == nil {
			items, err = readValues(conn)
		}
		return err
	})
	if err != nil {
		return Result{}, isSent, err
	}
	if len(items) != 2 && len(items) != 4 {
		return Result{}, true, errors.New("malformed answer")
	}
	present := items[len(items)-2:]
	if result.CurrentValue, err = Verify(x.config.Trust, present[0], present[1], x.config.Now()); err != nil {
		return Result{}, true, err
	}
	if len(items) == 4 {
		result.FormerValue, _ = Verify(x.config.Trust, items[0], items[1], x.config.Now()) // it is only shown to the client
	}
	result.IsAccepted = result.CurrentValue.ID == req.ID
	x.publishChanges(x.config.Store.merge(present, x.config.Now())...)
	return result, true, nil
}

// serveRequest is the keeper's side of askKeeper.
func (x *Exchange) serveRequest(conn net.Conn, request []byte) error {
	var result Result
	req, err := x.verifier().VerifyValue(request, x.config.Now())
	if err == nil {
		result, err = x.Accept(x.ctx, req)
	}
	if err != nil {
		text := strings.TrimSuffix(err.Error(), ": "+ErrNotSet.Error())
		text = strings.ToValidUTF8(text[:min(len(text), wire.MaxRefusalText)], "")
		body, err := wire.Refusal{Code: wire.RefusedBusy, Text: text}.Append(nil)
		if err != nil {
			return err
		}
		return wire.WriteFrame(conn, wire.FrameRefusal, body)
	}
	return writeValues(conn, slices.DeleteFunc([]*Value{result.FormerValue, result.CurrentValue}, func(v *Value) bool { return v == nil })...)
}

// IsKeeper reports whether this node may sign values.
func (x *Exchange) IsKeeper() bool {
	own, err := x.config.Trust.ReadVerified(x.config.Credential())
	return err == nil && x.config.Trust.IsKeeper(own)
}

// Accept signs a verified request on a keeper, unless the stored value has the same or a higher number. It first
// compares its values with other hosts, because another keeper may have accepted a value, or this keeper may have
// been restored. It syncs again before it returns, so that the value survives the loss of this host.
func (x *Exchange) Accept(ctx context.Context, req *rpcauth.ValueChange) (Result, error) {
	if err := x.config.AwaitTrustList(ctx, req.Token); err != nil {
		return Result{}, fmt.Errorf("%w: %w", err, ErrNotSet)
	}
	x.syncWithKeepersAndSample(ctx)
	now, stored := x.config.Now(), x.config.Store.Get(req.Name)
	if stored != nil && stored.ID == req.ID {
		return Result{CurrentValue: stored, IsAccepted: true}, nil
	}
	// The client's clock may be ahead of this clock, and the Lamport time ahead of the client's clock.
	if req.Number > uint64(now.Add(2*pki.Tolerance).UnixMilli()) && (stored == nil || req.Number > stored.Number+1) {
		return Result{}, fmt.Errorf("the number of the request is too high: %w", ErrNotSet)
	}
	v, err := x.signValue(wire.Value{
		Name: req.Name, Text: req.Text, Number: req.Number, ID: req.ID, Time: now,
		Client: string(req.Token.Subject), ClientKey: [32]byte(req.Token.Key),
		Token: req.Token.ID, TokenBegin: req.Token.NotBefore, TokenSigner: req.Token.Signer(),
	}, now)
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", err, ErrNotSet)
	}
	if stored != nil && stored.Number >= v.Number { // the id decides only between keepers that cannot reach each other
		return Result{CurrentValue: stored}, nil
	}
	former, isStored, err := x.config.Store.addOwnValue(v)
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", err, ErrNotSet)
	}
	if !isStored {
		return Result{CurrentValue: former, IsAccepted: former.ID == req.ID}, nil
	}
	x.publishChanges(change{v, former})
	x.markStartupSyncDone()
	x.syncWithKeepersAndSample(ctx)
	return Result{CurrentValue: v, FormerValue: former, IsAccepted: true}, nil
}

// signValue signs a value with the key of this node. It fails if other hosts would refuse the value, for example because
// this node is not a keeper or was evicted.
func (x *Exchange) signValue(v wire.Value, issued time.Time) (*Value, error) {
	v.Keeper, v.IssuedAt = string(x.config.Name), issued
	raw, err := wire.SignValue(x.config.SigningKey, x.config.Trust.Cluster(), v)
	if err != nil {
		return nil, err
	}
	return Verify(x.config.Trust, raw, x.config.Credential(), x.config.Now())
}

// renewSignatures signs stored values again if this node is a keeper and a new host would refuse them now or soon.
// That happens if their keeper was evicted, or if the keeper's issuer was evicted, was replaced or expires.
func (x *Exchange) renewSignatures() {
	stored := x.config.Store.List()
	if len(stored) == 0 {
		return
	}
	trust, now := x.config.Trust, x.config.Now()
	own, err := trust.ReadVerified(x.config.Credential())
	if err != nil || !trust.IsKeeper(own) || trust.IssuerRevoked(own) {
		return
	}
	for _, v := range stored {
		end := trust.SignerEnd(v.keeper)
		isEnding := end.Before(now.Add(renewBefore)) && trust.SignerEnd(own).After(end)
		if !isEnding && !v.isKeeperRevoked(trust) && !trust.IssuerRevoked(v.keeper) {
			continue
		}
		issued := now
		if !issued.After(v.IssuedAt) {
			issued = v.IssuedAt.Add(time.Millisecond) // only a later signature replaces the stored signature
		}
		renewed, err := x.signValue(v.Value, issued)
		isStored := false
		if err == nil {
			_, isStored, err = x.config.Store.addOwnValue(renewed)
		}
		if isStored {
			x.publishChanges(change{renewed, v})
		} else if err != nil {
			x.config.Logger.Debug("cannot sign a value again", slog.String("value", v.Name), slog.Any("error", err))
		}
	}
}
