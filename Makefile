# The commands of the project. `make` alone lists them.

# `make run` builds only these programs; `make build` adds the offline tools and the load generator.
RUN_PRODUCTS = kvnode kvctl
PRODUCTS = $(RUN_PRODUCTS) sstdump walreplay kvbench
# The programs that tests start.
TEST_PROGRAMS = $(PRODUCTS) kvcrash kvchaos kvquickstart kvwatchexamples

.DEFAULT_GOAL := help
# Builds would wait for each other's lock, and tests would disturb each other.
.NOTPARALLEL:
.PHONY: bench dist check-deploy help run run-single run-sharded test test-units test-computing test-programs test-side-by-side check build build-run build-debug-programs build-debug demo clean setup

help:
	@echo 'make run            Build and run three nodes on this machine. Ctrl-C stops them; the data stays.'
	@echo 'make run-single     Build and run one node.'
	@echo 'make run-sharded    Build and run six nodes in three zones, each with half of the keys.'
	@echo 'make test           Run the tests. LONG=1 adds the longest end-to-end tests.'
	@echo 'make test M=KVLog   Run the tests of one module. F=REGEX selects tests by name.'
	@echo 'make check          Lint the Swift, Python and shell files, and check that generated code is up to date.'
	@echo 'make demo           Import a real data set while the leader is killed, and verify every record.'
	@echo 'make bench          Compare with Redis and etcd for ten minutes, and write build/bench.html. ARGS=--quick is shorter.'
	@echo 'make build          Build all five programs, optimized, in .build/release.'
	@echo 'make build M=KVLog  Compile one module, in the debug build.'
	@echo 'make dist           Pack the programs into a tarball for machines without Swift.'
	@echo 'make check-deploy   Check the dashboards, alerts, manifests, tarball and the commands in the manual.'
	@echo 'make clean          Remove the build folder. data/ stays.'

setup:
	@scripts/setup

# KV_BUILT=1 uses the existing build.
ifdef KV_BUILT
build build-run:
else
build: setup
	@$(if $(M),swift build --target $(M),scripts/build-release $(PRODUCTS))

build-run: setup
	@scripts/build-release $(RUN_PRODUCTS)
endif

# By name: `swift build --build-tests` also compiles the tools of other packages, protobuf's compiler in C++ among them.
build-debug-programs: setup
	@KV_PROGRAMS=$$(echo $(TEST_PROGRAMS) | tr ' ' ,) swift build $(BUILD_FLAGS) --target Programs

build-debug: build-debug-programs
	@swift build $(BUILD_FLAGS) --product kvPackageTests

# The scripts handle Ctrl-C: `exec` hands the terminal's signals to them alone.
run: build-run
	@exec scripts/cluster start --changes --foreground

run-single: build-run
	@exec scripts/cluster start --nodes 1 --changes --foreground

run-sharded: build-run
	@exec scripts/cluster start --sharded --changes --foreground

ifdef LONG
export KV_LONG_RUNS = 1
endif

ifdef M
# M names a module or its test target, in any letter case.
SUITE = $(shell ls Tests | grep -ix '$(M:Tests=)Tests')
PROGRAMS_OF_CrashTests = kvcrash
PROGRAMS_OF_EndToEndTests = $(PRODUCTS) kvchaos kvquickstart kvwatchexamples

test: export KV_TESTS = $(SUITE)
test: setup
	@[ -n '$(SUITE)' ] || { echo '$(M) has no test target. M is one of:' $$(ls Tests | sed -n 's/Tests$$//p') >&2; exit 2; }
	@for product in kvPackageTests $(PROGRAMS_OF_$(SUITE)); do swift build --product $$product || exit 1; done
	$(REPEATABLE) $(NARROW) swift test --skip-build $(if $(F),--filter '$(F)')
else ifdef F
test: build-debug
	$(REPEATABLE) $(NARROW) swift test --skip-build --filter '$(F)'
else
# End-to-end tests start real clusters, so they run alone unless SIDE_BY_SIDE is set. If one part fails, the others still run.
test:
	@$(MAKE) --no-print-directory --keep-going test-units $(if $(SIDE_BY_SIDE),test-side-by-side,test-computing test-programs)
endif

# A seed repeats a run only if dictionaries always have the same order.
REPEATABLE = SWIFT_DETERMINISTIC_HASHING=1
NARROW = SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=16

# Tests that compute for minutes run apart: they would take all threads from the tests that wait for sockets.
COMPUTING = SimulationTests|CrashTests|FuzzTests|KVStorageTests|KVStandaloneTests|KVRaftTests|KVReplicationTests|KVScriptTests|KVBenchTests|KVPlacementTests|KVCollectionsTests

test-units: build-debug
	$(NARROW) swift test --skip-build --skip 'EndToEndTests|$(COMPUTING)'

test-computing: build-debug
	$(REPEATABLE) swift test --skip-build --filter '$(COMPUTING)'

test-programs: build-debug
	swift test --skip-build --filter EndToEndTests

# End-to-end tests wait half of the time, which the computing tests can use. `swift test` would hold the build folder's lock.
test-side-by-side: build-debug
	@$(REPEATABLE) scripts/lib/at-low-priority .build/debug/kvPackageTests.xctest --testing-library swift-testing \
	    --filter '$(COMPUTING)' > .build/computing.log 2>&1 & computing=$$!; \
	  trap 'kill $$computing; exit 130' INT TERM; \
	  swift test --skip-build --filter EndToEndTests; programs=$$?; \
	  wait $$computing; computed=$$?; cat .build/computing.log; \
	  [ $$programs -eq 0 ] && [ $$computed -eq 0 ]

check:
	@git ls-files -z '*.swift' | grep -zv '/Generated/' | xargs -0 swift format lint --strict
	@sha256sum --check --strict --quiet Protos/generated.sha256 || { echo 'The generated code does not match Protos/. Run scripts/generate-protos.' >&2; exit 1; }
	@scripts/lint-scripts

demo: build-run
	@exec scripts/demo

bench:
	@scripts/setup redis-server redis-tools etcd-server
	@$(if $(KV_BUILT),,scripts/build-release kvnode kvbench)
	@exec scripts/bench $(ARGS)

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
