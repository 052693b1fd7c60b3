//go:build !linux

package objectstore

import "context"

// watchSendQueue does nothing here, so an upload advances only when the kernel takes more of it.
func watchSendQueue(ctx context.Context) (_ context.Context, stop func()) { return ctx, func() {} }
