# `make help` lists the targets. Only `make robustness` needs root.

SHELL         := bash
.SHELLFLAGS   := -euo pipefail -c
.DEFAULT_GOAL := help

GO    ?= go
TOOLS := bin/tools
BIN   := bin/deputy
DATA  := .deputy
# Stamp the commit into the binary if git can read the repository.
VCS   := $(shell git status >/dev/null 2>&1 && echo auto || echo false)

# The build cache is keyed by flags. All targets, and the builds that tests start, therefore use the same ones.
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath

# The modules of go.work. The pattern ./... stops at a module's boundary.
MODULES  := . $(patsubst %/go.mod,./%,$(wildcard test/*/go.mod))
PACKAGES := $(addsuffix /...,$(MODULES))
# The libraries in the binary, with their versions.
LIBRARIES := $(GO) list -deps -f '{{.Module}}' ./cmd/deputy | sort -u

FUZZTIME     ?= 60s
BENCHTIME    ?= 1s
BENCH_RUNS   ?= 3
RACE_COUNT   ?= 5
FAULT_ROUNDS ?= 20
BROWSER_TESTS ?= *
CONSOLE_AGENTS ?= 100000
# Packages tested at once. Most tests wait for elections and leases, so this can exceed the number of cores.
TEST_PACKAGES ?= 4
# The slowest packages start first, so that none runs alone at the end.
LONGEST := ./server/ ./cluster/ ./api/ ./client/ ./test/interop/
FAULT_NODES  ?= 3
ROBUST_ROUNDS ?=
ROBUST_RUN   ?= .
LONG_FUZZ    ?= 20m
LONG_ROUNDS  ?= 300
LONG_RACE    ?= 50

# Whole clusters in virtual time under seeded faults.
SIM_SCHEDULES ?= 10000
SIM_SEED      ?= $(shell date +%s)

# Random chains for the properties of delegation.
CHAINS ?= 100000

# `make quick` tests these packages, slowest first. It skips the tests that take seconds; `make test` runs them.
QUICK := ./api/ ./web/ ./login/ ./client/ ./fsm/ ./audit/ ./policy/... ./proofs/ ./tokens/ ./revocation/ ./receipt/ ./sessions/ ./outbound/ ./identity/ \
	./internal/... ./test/archtest/ ./test/mutants/
SLOW_TESTS := ^Fuzz HundredThousand TestStreamThatIsNone \
	TestADeletedAgentIsPurged TestReplicasForget TestADamagedSnapshot TestWindowsAreBounded TestDelegationsOfTheDeleted \
	TestPowerCutIsNever TestTornTailIsCutOff TestALineTellsItsTags \
	TestNothingIsSaidToBeUndone TestOnlyWhatStopsIsKept TestEndOfAllSessionsIsKept \
	TestWhatWasStoppedNeverComesBack TestDamagedBackupIsRefused TestListsHaveTheRecentDelegations \
	TestEveryManipulationIsFound TestKilledProcessLosesNothing TestAnyShellCanCheck TestDeadSinkLosesNothing \
	TestExplainAgreesWithDecide TestHostileTextsAreAnswered TestBytesAreNoLessThanMemory TestReceiversRecipe
# It also skips most API tests in files without t.Parallel. Each of them waits about 100 ms per node for fasthttp to shut down.
SERIAL_TESTS = $(shell grep -L 't\.Parallel' api/*_test.go | grep -vE '/(access|api_timing|exchange)_test' | \
	xargs sed -n 's/^func \(Test[A-Za-z0-9_]*\).*/^\1$$/p')

# Packages with guarantees that span goroutines or nodes.
CONCURRENT := ./revocation/... ./receipt/... ./proofs/... ./tokens/... ./fsm/... ./cluster/... ./api/... ./node/... ./server/... ./gateway/...

# The go command stamps nothing in a second worktree of a repository.
COMMIT := $(shell git rev-parse --short=12 HEAD 2>/dev/null | tr -d '\n' && (git diff --quiet HEAD 2>/dev/null || echo +changes))

.PHONY: build run quick test browser console-scale record race cover fuzz fuzz-long bench microbench tools lint tidy fmt check faults gateway-faults approval-faults consent-faults idle robustness sim upgrade testdata chains mutants long clean help

build: ## build ./bin/deputy
	$(GO) build -buildvcs=$(VCS) -ldflags '-X main.buildCommit=$(COMMIT)' -o $(BIN) ./cmd/deputy

run: build ## start three local nodes with an example; Ctrl-C stops them, and the data stays in ./.deputy
	@exec ./$(BIN) demo --dir $(DATA)

# Without the parentheses, go test compiles each alternative of -skip again for every subtest.
quick: ## the fast tests, without the race detector and clusters; under 30 s on two cores once compiled
	@$(GO) test -short -vet=off -p $(TEST_PACKAGES) -parallel 8 -skip '($(subst $() ,|,$(SLOW_TESTS) $(SERIAL_TESTS)))' $(QUICK)

# `make lint` runs vet. Single-goroutine tests run fewer cases under the race detector, so the later lines run them in full.
test: ## all tests with the race detector; about 15 minutes on two cores once compiled
	GORACE="atexit_sleep_ms=100 $(GORACE)" $(GO) test -race -vet=off -p $(TEST_PACKAGES) $(LONGEST) $(PACKAGES)
	$(GO) test -vet=off ./gateway/http1/ ./audit/ ./fsm/ ./policy/... ./revocation/ ./sessions/
	$(GO) test -vet=off -run 'Allocat|HundredThousandHandles|NobodySpeaks|FreshForHours|DenyFlood' ./api/ ./client/ ./cluster/ ./proofs/
	@$(if $(BROWSER_TESTS),$(MAKE) --no-print-directory browser)

browser: $(if $(DEPUTY_BIN),,build) ## the pages in headless Chromium (BROWSER_TESTS=people, DEPUTY_SCREENSHOTS=DIR)
	@if [ "$${CI:-}" != true ] && ! { [ -d test/thirdparty/node_modules/playwright-core ] && \
		command -v "$${CHROMIUM:-chromium}" chromium-headless-shell >/dev/null; }; then \
		echo "skipping the browser tests: install Chromium, and run npm ci --prefix test/thirdparty"; exit; fi; \
	$(GO) build -buildvcs=false -o bin/browser/ ./test/thirdparty/browser/...; \
	node --test --test-concurrency=3 --test-timeout=600000 --test-reporter=spec $(BROWSER_TESTS:%=test/thirdparty/browser/%.test.mjs)

console-scale: $(if $(DEPUTY_BIN),,build) ## time and size of the console pages with CONSOLE_AGENTS (100000) agents
	node test/thirdparty/browser/console-scale.mjs $(CONSOLE_AGENTS)

record: ## add the public interfaces of the commit RELEASE to test/compat
	@[ -n "$(RELEASE)" ] || { echo "name the release: make record RELEASE=<commit>"; exit 2; }; \
	tree=$$(mktemp -d); trap 'rm -rf "$$tree"' EXIT; \
	git archive $(RELEASE) | tar -x -C "$$tree"; \
	(cd "$$tree" && $(GO) build -buildvcs=false -o bin/deputy ./cmd/deputy); \
	CI=true DEPUTY_RECORD="$$tree" DEPUTY_BIN="$$tree/bin/deputy" $(GO) test -count=1 -run TestRecordRelease ./test/compat/

race: ## repeat the concurrent packages RACE_COUNT (5) times under the race detector
	$(GO) test -race -count=$(RACE_COUNT) $(CONCURRENT)

cover: ## test coverage of the core packages
	$(GO) test -cover ./tokens/ ./proofs/ ./revocation/ ./fsm/ ./policy/... ./cluster/ ./api/

fuzz: ## every fuzz target for FUZZTIME (60s) each
	@grep -roE --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sed 's|/[^/]*:func | |' | sort | \
	while read -r dir name; do \
		echo "== $$name in $$dir for $(FUZZTIME)"; \
		$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s "$$dir" </dev/null; \
	done

fuzz-long: ## the same for LONG_FUZZ (20m) each
	@$(MAKE) --no-print-directory fuzz FUZZTIME=$(LONG_FUZZ)

# The latency benchmark repeats itself five times. It runs with normal scheduling and, if permitted, realtime scheduling.
bench: build ## run the benchmarks BENCH_RUNS (3) times, update docs/performance-results.md, and measure a large store
	@rm -rf bin/bench && mkdir -p bin/bench
	@runs=$(BENCH_RUNS); by=; measure() { name=$$1; shift; for run in $$(seq $$runs); do \
		echo "== $$name, run $$run of $$runs"; \
		$$by ./$(BIN) bench "$$@" --json bin/bench/$$name-$$run.json --html bin/bench/$$name-$$run.html || \
			echo "$$name, run $$run: failed; see its results"; \
	done; }; \
	measure 1-mint mint --self; measure 2-policies mint --self --secret-only --policies 100; \
	measure 3-introspect introspect --self; measure 4-cold introspect --self --cold; \
	measure 6-writes writes; runs=1; measure 5-latency latency --self; \
	if chrt --rr 1 true; then by="chrt --rr 1"; measure 5-latency-realtime latency --self; \
	else echo "skipping realtime latency because of the error above"; fi
	./$(BIN) bench report bin/bench/*.json --combine --markdown --into docs/performance-results.md
	./$(BIN) bench scale --agents 100000 --delegations 1000000

microbench: ## micro-benchmarks with allocations
	$(GO) test -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) $(PACKAGES)

tools:
	@GOWORK=off $(GO) -C tools build -buildvcs=false -o $(abspath $(TOOLS))/ tool

lint: tools ## check formatting and library versions; run go vet and staticcheck
	@diff <(GOWORK=off $(LIBRARIES)) <($(LIBRARIES)) || { echo "a test module raises a library of the product; raise it in go.mod too"; exit 1; }
	@unformatted=$$($(TOOLS)/gofumpt -l .); \
	if [ -n "$$unformatted" ]; then echo "not formatted (make fmt does it):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet $(PACKAGES)
	$(TOOLS)/staticcheck $(PACKAGES)

tidy: ## update go.mod and go.sum of every module
	for module in $(MODULES); do $(GO) -C $$module mod tidy; done

fmt: tools ## format the code
	$(TOOLS)/gofumpt -w .

check: lint test ## lint and test; every change must pass this

# `make test` runs the skipped tests.
faults: ## kill -9 of real nodes and gateways under load, joins, restarts (FAULT_ROUNDS=20, FAULT_NODES=3)
	DEPUTY_FAULTS=1 DEPUTY_FAULT_ROUNDS=$(FAULT_ROUNDS) DEPUTY_FAULT_NODES=$(FAULT_NODES) $(GO) test -count=1 -timeout 30m -v \
		-skip '^Test(Comparison|HistoryModel|Released|NodeThatHearsNothing)' ./test/faults/

gateway-faults: ## 1,000 stops and 10,000 calls while nodes and gateways fail; under four minutes
	DEPUTY_FAULTS=1 DEPUTY_GATEWAY_FAULTS=full $(GO) test -count=1 -timeout 20m -v -run TestGateways ./test/faults/

approval-faults: ## 1,000 approvals while nodes are killed and responses are lost
	DEPUTY_FAULTS=1 DEPUTY_APPROVAL_FAULTS=full $(GO) test -count=1 -timeout 20m -v -run TestEachApprovalAllowsOneCall ./test/faults/

consent-faults: ## 10,000 refreshes and codes while nodes fail and responses are lost
	DEPUTY_FAULTS=1 DEPUTY_CONSENT_FAULTS=full $(GO) test -count=1 -timeout 10m -v -run TestConsentSurvivesFaults ./test/faults/

idle: ## CPU time of three idle nodes against three idle members of etcd (needs etcd and etcdctl)
	DEPUTY_IDLE=1 $(GO) test -count=1 -timeout 10m -v -run TestIdleNodes ./test/faults/

upgrade: ## upgrade a cluster of the first release under load, roll it back, and upgrade again
	DEPUTY_UPGRADE=1 $(GO) test -count=1 -timeout 20m -v -run 'TestRollingUpgradeAndBack|TestChangedBytesOf' ./test/faults/

testdata: ## regenerate test/faults/testdata/format1 with the first release
	DEPUTY_TESTDATA=1 $(GO) test -count=1 -timeout 20m -v -run TestRecordReleasedData ./test/faults/

robustness: build ## partitions, pauses, loss, full disks against real nodes, as root (ROBUST_ROUNDS=full, ROBUST_RUN=Fence)
	@DEPUTY_ROBUSTNESS=1 DEPUTY_ROBUSTNESS_ROUNDS=$(ROBUST_ROUNDS) DEPUTY_BIN=$(abspath $(BIN)) \
	$(GO) test -count=1 -timeout 12h -v -run '$(ROBUST_RUN)' ./test/faults/ | tee bin/robustness.log || failed=1; \
	echo; sed -n 's/^.*go:[0-9]*: == //p' bin/robustness.log; exit $${failed:-0}

sim: ## simulate SIM_SCHEDULES (10000) clusters under faults, starting at SIM_SEED
	@cd test/sim && DEPUTY_SIM_SCHEDULES=$(SIM_SCHEDULES) DEPUTY_SIM_SEED=$(SIM_SEED) $(GO) test -count=1 -timeout 12h -run TestPromisesHoldUnderFaults

chains: ## check scope narrowing and revocation on CHAINS (100000) random chains of agents
	$(GO) test -count=1 -v -timeout 30m -run 'TestNoHopWidensAnything|TestRevokingAnAncestorKillsExactlyItsDescendants' ./policy ./tokens -rapid.checks=$(CHAINS)

mutants: ## break safety rules on purpose, and check that the tests fail
	@cd test/mutants && DEPUTY_MUTANTS=1 $(GO) test -count=1 -timeout 2h -run TestEveryMutantIsCaught

long: ## hours: faults (LONG_ROUNDS), races (LONG_RACE), fuzzing (LONG_FUZZ), scale
	DEPUTY_FAULTS=1 DEPUTY_FAULT_ROUNDS=$(LONG_ROUNDS) $(GO) test -count=1 -timeout 12h -v ./test/faults/
	$(GO) test -race -count=$(LONG_RACE) -timeout 12h $(CONCURRENT)
	@$(MAKE) --no-print-directory fuzz-long bench

clean: ## remove ./bin and the demo's data in ./.deputy
	rm -rf bin $(DATA)

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  \033[1m%-10s\033[0m %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))
