# The commands of the project. `make` alone lists them.

PRODUCTS = kvnode kvctl sstdump walreplay kvbench
# The programs that tests start.
TEST_PROGRAMS = $(PRODUCTS) kvcrash kvchaos kvquickstart kvwatchexamples

.DEFAULT_GOAL := help
# Builds would wait for each other's lock, and tests would disturb each other.
.NOTPARALLEL:
.PHONY: bench dist check-deploy check-release docs reference help run run-single run-sharded test check build build-test-programs build-tests demo clean setup setup-run

help:
	@echo 'make run            Build and run three nodes on this machine. Ctrl-C stops them; the data stays.'
	@echo 'make run-single     Build and run one node.'
	@echo 'make run-sharded    Build and run six nodes in three zones, each with half of the keys.'
	@echo 'make test           Run the unit tests, short simulations, and an end-to-end test of each feature.'
	@echo 'make test ALL=1     Run the thorough tests too. LONG=1 also adds the longest.'
	@echo 'make test M=KVLog   Run the tests of one module. F=REGEX selects tests by name.'
	@echo 'make check          Lint the Swift, Python and shell files, and check that generated code is up to date.'
	@echo '.ci/run             Run make check, docs and test, the packaging and a third of the other checks. ALL=1 runs them all.'
	@echo 'make docs           Build the manual as a website with search, in build/site, and check its links.'
	@echo 'make reference      Generate docs/reference and config/kvnode.yaml from the code.'
	@echo 'make demo           Import a real data set while the leader is killed, and verify every record.'
	@echo 'make bench          Compare with Redis and etcd for 13 minutes, and write build/bench.html. ARGS=--quick is shorter.'
	@echo 'make build          Build all five programs, optimized, in .build/release.'
	@echo 'make build M=KVLog  Compile one module, in the debug build.'
	@echo 'make dist           Build a tarball, a Debian package and a Helm chart, for machines without Swift.'
	@echo 'make dist FROM=F    Build them with the library versions in F, the libraries.json of an earlier package.'
	@echo 'make check-release  Build the packages, install them, and run the demo with their programs.'
	@echo 'make check-deploy   Check the dashboards, alerts, manifests, tarball and the commands in the manual.'
	@echo 'make clean          Remove the build folder. data/ stays.'

setup:
	@scripts/setup

# KV_BUILT=1 uses the existing build.
build: setup
	@$(if $(KV_BUILT),,$(if $(M),scripts/lib/swift-build debug --target $(M),scripts/build-release $(PRODUCTS)))

# The README's first commands use curl.
setup-run:
	@$(if $(KV_BUILT),,scripts/setup && { command -v curl > /dev/null || scripts/setup curl || true; })

run: setup-run
	@exec scripts/run

run-single: setup-run
	@exec scripts/run --nodes 1

run-sharded: setup-run
	@exec scripts/run --sharded

ifdef M
# M names a module or its test target, in any letter case.
SUITES = $(notdir $(wildcard Tests/*/*Tests))
SUITE = $(shell printf '%s\n' $(SUITES) | grep -ix '$(M:Tests=)Tests')
PROGRAMS_OF_CrashTests = kvcrash
PROGRAMS_OF_EndToEndTests := $(filter-out kvcrash,$(TEST_PROGRAMS))
TEST_PROGRAMS = $(PROGRAMS_OF_$(SUITE))
build-tests: export KV_TESTS = $(SUITE)
endif

build-test-programs: setup
	@scripts/build-debug $(TEST_PROGRAMS)

# Without these clients, the tests that need them are skipped.
build-tests: setup
	@scripts/setup curl openssl redis-tools || true
	@[ -z '$(M)' ] || [ -n '$(SUITE)' ] || { echo '$(M) has no test target. M is one of: $(SUITES:Tests=)' >&2; exit 2; }
	@scripts/build-debug --tests $(TEST_PROGRAMS)

# The filter goes through the environment, because test names contain quotes.
test: export KV_TEST_FILTER = $(value F)
test: build-tests
	@exec scripts/test --filter "$$KV_TEST_FILTER" $(if $(ALL),--all) $(if $(LONG),--long) $(if $(M)$(value F)$(ALL)$(LONG),,--reuse)

check:
	@git ls-files -z '*.swift' | grep -zv '/Generated/' | xargs -0 swift format lint --strict
	@sha256sum --check --strict --quiet Protos/generated.sha256 || { echo 'The generated code does not match Protos/. Run scripts/generate-protos.' >&2; exit 1; }
	@scripts/lint-scripts

docs:
	@exec scripts/site

reference:
	@WRITE_REFERENCE=1 $(MAKE) --no-print-directory test M=Reference

demo: setup
	@$(if $(KV_BUILT),,scripts/build-release kvnode kvctl)
	@exec scripts/demo

bench:
	@scripts/setup redis-server redis-tools etcd-server $(if $(filter protocols,$(ARGS)),wrk) $(if $(filter engine,$(ARGS)),rocksdb-tools) $(if $(filter transactions,$(ARGS)),python3-venv)
	@$(if $(KV_BUILT),,scripts/build-release kvnode kvbench $(if $(filter changes scale transactions failures,$(ARGS)),kvctl))
	@exec scripts/bench $(ARGS)

dist: setup
	@exec scripts/dist $(if $(FROM),--from '$(FROM)')

check-release: setup
	@exec scripts/check-release

# Each says visibly what it skips: Prometheus, kubernetes-validate, debootstrap are not needed to build.
check-deploy: build
	@scripts/dashboards --check
	@scripts/check-dashboards || [ $$? -eq 77 ]
	@scripts/check-manifests || [ $$? -eq 77 ]
	@scripts/check-chart --quick || [ $$? -eq 77 ]
	@scripts/check-commands
	@if ls build/kv-*.tar.gz > /dev/null 2>&1; then scripts/check-dist; else echo 'skipped the tarball: make dist first'; fi

clean:
	rm -rf .build
