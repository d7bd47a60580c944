package disks

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// However often users ask for the free devices, these are examined once in some seconds, and again after one was added.
func TestFreeIsAskedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, examined := newFreeDevices(), 0
		ask := func() {
			t.Helper()
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() {
					found, err := f.list(t.Context(), func(context.Context) []model.FreeDisk {
						examined++
						time.Sleep(time.Second)
						return []model.FreeDisk{{Path: "/dev/sdb"}}
					})
					if err != nil || len(found) != 1 {
						t.Errorf("list = %v, %v", found, err)
					}
				})
			}
			all.Wait()
		}
		for want, before := range []func(){
			func() {},
			func() { f.added.Add(1) },
			func() { time.Sleep(freeFor) },
		} {
			before()
			ask()
			if examined != want+1 {
				t.Errorf("the devices were examined %d times, want %d", examined, want+1)
			}
		}
	})
}
