package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// UpdateFeatures (key 57) finalizes feature levels (KIP-584). Only millrace.version can
// change; Kafka's features are derived from it.
func init() {
	register(spec{
		key:       57,
		levels:    []levelRange{{level: 1, min: 0, max: 2}},
		readsTags: true,
		changes: []change{
			{0, "features with the level that each is to have; flexible"},
			{1, "validate only; a type of upgrade instead of the permission to downgrade"},
			{2, "no results for each feature any more"},
		},
		deviations: []string{"Only `millrace.version` can be changed, and it never goes back; `transaction.version` and the other features of Kafka follow from it.",
			"Tagged field 10000 asks for an invitation (`millrace cluster invite`), 10001 for a new authority (`millrace cluster rotate-ca`), and 10002 for the tier (`millrace cluster claim-tier`)."},
	}, updateFeatures)
}

// upgrade is the UpgradeType of an upgrade. The others are downgrades.
const upgrade = 1

func updateFeatures(ctx context.Context, c *call, req *kmsg.UpdateFeaturesRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	resp.Results = []kmsg.UpdateFeaturesResponseResult{}
	if !c.allowedOnCluster(acl.Alter) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	if err := claimTier(ctx, c, req, resp); err != nil { // it takes longer than withTimeout allows
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	if err := applyFeatureUpdates(ctx, c, req); err != nil {
		resp.ErrorCode, resp.ErrorMessage = errorCode(err)
		return resp, nil
	}
	if req.Version < 2 {
		for _, u := range req.FeatureUpdates {
			r := kmsg.NewUpdateFeaturesResponseResult()
			r.Feature = u.Feature
			resp.Results = append(resp.Results, r)
		}
	}
	err := rotateAuthority(ctx, c, req, resp)
	if err == nil {
		err = addInvitation(ctx, c, req, resp)
	}
	resp.ErrorCode, resp.ErrorMessage = errorCode(err)
	return resp, nil
}

// applyFeatureUpdates applies all updates or none. Only that of millrace.version can change
// anything, so it is enough to validate them all first.
func applyFeatureUpdates(ctx context.Context, c *call, req *kmsg.UpdateFeaturesRequest) error {
	var own *kmsg.UpdateFeaturesRequestFeatureUpdate
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		if slices.ContainsFunc(req.FeatureUpdates[:i], func(o kmsg.UpdateFeaturesRequestFeatureUpdate) bool { return o.Feature == u.Feature }) {
			return meta.Errorf(kerr.InvalidRequest, "feature %s is named more than once", u.Feature)
		}
		if err := checkUpdate(c, req.Version, u); err != nil {
			return meta.Errorf(kerr.InvalidUpdateVersion, "no feature was changed: %s %d: %s", u.Feature, u.MaxVersionLevel, err.Reason)
		}
		if u.Feature == meta.FeatureVersion {
			own = u
		}
	}
	if own == nil {
		return nil
	}
	_, err := host.Ask[any](ctx, c.opts.Meta, meta.FinalizeFeature{
		Name: meta.FeatureVersion, Level: own.MaxVersionLevel, ValidateOnly: req.Version >= 1 && req.ValidateOnly})
	return err
}

// checkUpdate returns an error if the feature cannot move to the requested level.
func checkUpdate(c *call, version int16, u *kmsg.UpdateFeaturesRequestFeatureUpdate) *meta.Error {
	no := func(format string, args ...any) *meta.Error {
		return meta.Errorf(kerr.InvalidUpdateVersion, format, args...)
	}
	finalized, supported := finalizedLevel(c, u.Feature)
	kind := u.UpgradeType
	if version == 0 {
		kind = upgrade
	}
	switch {
	case !supported:
		return no("unknown feature")
	case kind < upgrade || kind > 3:
		return no("unknown upgrade type %d", kind)
	case u.MaxVersionLevel > finalized && kind != upgrade:
		return no("it is at %d, and a downgrade was asked for", finalized)
	case u.MaxVersionLevel < finalized:
		return no("it is at %d and never goes back", finalized)
	case u.MaxVersionLevel > finalized && u.Feature != meta.FeatureVersion:
		return no("it follows from %s and is at %d", meta.FeatureVersion, finalized)
	}
	return nil
}

// finalizedLevel returns a feature's finalized level, or false for an unknown feature.
func finalizedLevel(c *call, name string) (int16, bool) {
	for _, f := range publicFeatures(c.level()) {
		if f.Name == name {
			return f.finalized, true
		}
	}
	return 0, false
}
