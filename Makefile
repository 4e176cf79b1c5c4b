# The commands of the project. `make` alone lists them.

# What `make run` needs; `make build` makes the offline tools and the load generator too.
RUN_PRODUCTS = kvnode kvctl
PRODUCTS = $(RUN_PRODUCTS) sstdump walreplay kvbench
# All tests, and the programs that they start.
TEST_PRODUCTS = kvPackageTests $(PRODUCTS) kvcrash kvchaos kvquickstart

.DEFAULT_GOAL := help
.PHONY: dist check-deploy help run run-single test test-units test-computing test-programs check build build-run build-debug demo clean setup

help:
	@echo 'make run         three nodes on this machine, in the foreground; Ctrl-C stops them, the data stays'
	@echo 'make run-single  the same with one node'
	@echo 'make test        all tests'
	@echo 'make check       the format of all Swift files, and whether what is generated is up to date'
	@echo 'make demo        a real data set goes in while the leader is killed; nothing may be lost'
	@echo 'make build       kvnode, kvctl and the tools, optimized, in .build/release'
	@echo 'make dist        a tarball with the programs, for machines without Swift'
	@echo 'make check-deploy  dashboards, alerts, manifests, commands of the pages, tarball: what can be checked here'
	@echo 'make clean       removes what was built; data/ stays'

setup:
	@scripts/setup

# One build after the other: two at once would wait for each other's lock.
# With KV_BUILT=1 what was built is taken as it is.
ifdef KV_BUILT
build build-run:
else
build: setup
	@scripts/build-release $(PRODUCTS)

build-run: setup
	@scripts/build-release $(RUN_PRODUCTS)
endif

# By name: `swift build --build-tests` also compiles the tools of other packages, protobuf's compiler in C++ among them.
build-debug: setup
	@for product in $(TEST_PRODUCTS); do swift build --product $$product || exit 1; done

# The scripts handle Ctrl-C: `exec` hands the terminal's signals to them alone.
run: build-run
	@exec scripts/cluster start --foreground

run-single: build-run
	@exec scripts/cluster start --nodes 1 --foreground

# The end-to-end tests start real clusters and measure nothing else's load: they run by themselves, after the others.
# A failure in one part does not keep the others from being run.
test: build-debug
	@code=0; for part in test-units test-computing test-programs; do $(MAKE) --no-print-directory $$part || code=1; done; exit $$code

# Tests that compute for minutes would keep those that wait for sockets from the few threads that tasks have.
COMPUTING = SimulationTests|CrashTests|FuzzTests|KVStorageTests|KVStandaloneTests|KVRaftTests|KVReplicationTests|KVScriptTests|KVBenchTests

test-units:
	SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=16 swift test --skip-build --skip 'EndToEndTests|$(COMPUTING)'

# A seed repeats a run only where dictionaries have one order.
test-computing:
	SWIFT_DETERMINISTIC_HASHING=1 swift test --skip-build --filter '$(COMPUTING)'

test-programs:
	swift test --skip-build --filter EndToEndTests

check:
	@git ls-files -z '*.swift' | grep -zv '/Generated/' | xargs -0 swift format lint --strict
	@sha256sum --check --strict --quiet Protos/generated.sha256 || { echo 'Protos/ and what is made of it differ: scripts/generate-protos' >&2; exit 1; }

demo: build-run
	@exec scripts/demo

dist: setup
	@exec scripts/dist

# Each says visibly what it skips: Prometheus, kubernetes-validate, debootstrap are not needed to build.
check-deploy: build
	@scripts/dashboards --check
	@scripts/check-dashboards || [ $$? -eq 77 ]
	@scripts/check-manifests || [ $$? -eq 77 ]
	@scripts/check-commands
	@if ls build/kv-*.tar.gz > /dev/null 2>&1; then scripts/check-dist; else echo 'skipped the tarball: make dist first'; fi

clean:
	rm -rf .build
