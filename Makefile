# Every target works on a fresh clone: it installs and builds what it needs, only when needed.

SOURCES := $(shell find src dashboard -type f ! -name '*.test.ts' 2>/dev/null) \
	$(wildcard scripts/*.ts scripts/release/*.ts) package.json tsconfig.json LICENSE
# The build notes the commit that it was made from.
COMMIT := $(wildcard .git/logs/HEAD)
INSTALLED := node_modules/.package-lock.json
# The build writes this file last.
BUILT := dist/main.js
VITEST_ARGS := node_modules/vitest/vitest.mjs run
VITEST := node $(VITEST_ARGS)
# The tests that also run with workers, and on each Node of the image and the executables.
# The first of these runs the unit tests of src too.
MAIN_JOB := --project system $(addsuffix .test.ts,$(addprefix test/system/, \
	bundle cluster-relay http-exchanges http2 tcp-route tls-matrix))

.PHONY: help piko pico image release chart test-deploy test test-all test-rest static check demo bench sim soak clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-11s %s\n", $$1, $$2}' Makefile

piko: bin/piko ## Build bin/piko and the SDK

pico: piko

check: static ## Format, lint, layers, types, unit tests
	$(VITEST) --project unit

test: bin/piko static ## The checks, and the tests with real processes and sockets: five to ten minutes
	$(VITEST) --project unit --project system

test-all: test test-rest ## Every test; CONTRIBUTING.md lists the programs that they need

test-rest: bin/piko
	$(VITEST) $(addprefix --project ,stress sim browser infrastructure manual consumers load)
	PIKO_TEST_WORKERS=2 $(VITEST) $(MAIN_JOB)
	nodes=$$(node --import tsx scripts/shipped-nodes.ts) && units='--project unit src/' && \
	for node in $$nodes; do \
		"$$node" --version && "$$node" $(VITEST_ARGS) $(MAIN_JOB) $$units || exit 1; units=; \
	done
	@# 3: this machine cannot run a container engine, which the script has said.
	@scripts/test-deploy.sh || [ $$? = 3 ]

static: $(INSTALLED)
	@$(MAKE) --no-print-directory -j2 run-types run-lint run-layers run-format

run-format:
	npm run --silent format:check

run-%:
	npm run --silent $*

demo: bin/piko ## Start a cluster, a service and two agents, and send requests through
	npm run --silent demo

bench: bin/piko ## Measure the cost of a request beside nginx
	npm run --silent bench

soak: $(INSTALLED) ## Restart a cluster under load, behind haproxy, for minutes
	npm run --silent soak

sim: $(INSTALLED) ## Simulate years of cluster life
	npm run --silent sim

image: bin/piko ## Build the image piko:latest and give it to the container engine
	@node --import tsx scripts/image.ts

chart: $(INSTALLED) ## Check the Helm charts and render the manifests
	@node --import tsx scripts/chart.ts

release: $(INSTALLED) ## Build everything of a release: make release VERSION=1.2.3
	@node --import tsx scripts/release.ts $(VERSION)

test-deploy: $(INSTALLED) ## Test image, demo, charts and executables; needs root and Debian packages
	@scripts/test-deploy.sh

clean: ## Remove everything that was built or installed
	rm -rf bin build dist coverage node_modules

$(INSTALLED): package-lock.json
	npm ci --ignore-scripts
	@touch $@

$(BUILT): $(INSTALLED) $(SOURCES) $(COMMIT) build/piko.cjs
	npm run --silent build

# A missing bundle makes the build run again.
build/piko.cjs:

bin/piko: | $(BUILT)
	@mkdir -p bin
	@ln -sf ../build/piko.cjs bin/piko
	@ln -sf ../build/piko.cjs bin/pico
