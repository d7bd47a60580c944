#!/usr/bin/env bash
# make test (short) and make test-long (long): together, everything that must pass. Each step says how long it took.
set -euo pipefail
cd "$(dirname "$0")/.."
export PATH="$PWD/bin/tools:$PATH"

step() {
	local name=$1 began=$SECONDS
	shift
	echo "== $name"
	if ! "$@"; then
		echo "== $name: FAILED after $((SECONDS - began)) s" >&2
		exit 1
	fi
	echo "== $name: $((SECONDS - began)) s"
}

# clusters runs tests with real clusters. They wait more than they work, so three go on at a time.
clusters() {
	if ((EUID != 0)); then
		echo "tests/run: the clusters need root" >&2
		exit 1
	fi
	step "demo guest" tests/guest/build.sh bin/guest
	step "clusters" go test -count=1 -parallel 3 -timeout 50m "$@" ./tests/cluster
}

short() {
	step "frontend units" npm --prefix frontend test
	step "model" go test -count=1 ./tests/model/...
	step "packages" go test -timeout 30m ./tests/guest/... ./tests/bugs $PLAIN
	step "power cuts" go test -count=1 ./tests/internal/...
	clusters -skip "$LONG_CLUSTERS|$NIGHTLY_CLUSTERS"
	if [[ -x $released/check.sh ]]; then # the released version is tested where ../shared has it
		step "released" opens_released
	fi
}

released=../shared/released

# opens_released runs the check of the released version, with two corrections: a schedule of the stored clusters may be due,
# and then copies another machine; and the check must not take the last export's report for that of the next one. All runs
# share a folder, so they take turns.
opens_released() {
	local dir result=0
	dir=$(mktemp -d)
	cp "$released"/*.sh "$released"/*.py "$dir"
	ln -s "$(realpath "$released")"/*/ "$dir"
	sed -i 's/"protection"}/"protection", "keeps"}/' "$dir/same.py"
	sed -i 's/^sum() {.*/&\n\trm -f "$W\/export"/' "$dir/check.sh"
	flock /var/tmp/drystone-released.lock "$dir/check.sh" || result=$?
	rm -r "$dir"
	return $result
}

long() {
	clusters -run "$LONG_CLUSTERS"
	step "conformance" go test -count=1 -timeout 10m ./tests/conformance
	step "browser" tests/browser/run.sh
	step "desktop" tests/desktop/run.sh
}

"$1"
