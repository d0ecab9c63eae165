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
# The tests that run once more with workers, on the Node of the image and the executables.
MAIN_JOB := --project system $(addsuffix .test.ts,$(addprefix test/system/, \
	cluster/cluster-relay http/http-exchanges http/http2 tcp/tcp-route tls/tls-matrix))
SHIPPED_NODES := node --import tsx scripts/shipped-nodes.ts

.PHONY: help piko pico image release chart check test test-rest test-programs test-load \
	test-shipped test-all test-deploy test-kubernetes test-systemd demo bench sim soak clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-12s %s\n", $$1, $$2}' Makefile

piko: bin/piko ## Build bin/piko and the SDK

pico: piko

check: $(INSTALLED) ## Format, lint, layers and types
	@$(MAKE) --no-print-directory -j2 run-types run-lint run-layers run-format

test: bin/piko ## Unit tests, and tests with real nodes and sockets
	$(VITEST) --project unit --project system

test-rest: test-programs test-load test-shipped ## The other tests of continuous integration

test-programs: bin/piko
	$(VITEST) --project programs

test-load: bin/piko
	$(VITEST) --project load

test-shipped: bin/piko
	nodes=$$($(SHIPPED_NODES)) && set -- $$nodes && "$$1" --version && \
	PIKO_TEST_WORKERS=2 "$$1" $(VITEST_ARGS) $(MAIN_JOB)

test-all: export PIKO_ALL_RELEASES := 1
test-all: check test test-rest ## Every test; test/README.md lists the programs that they need
	nodes=$$($(SHIPPED_NODES)) && for node in $$nodes; do \
		"$$node" --version && "$$node" $(VITEST_ARGS) $(MAIN_JOB) --project unit src/ \
			--project programs test/packaging/bundle || exit 1; \
	done
	@# 3: this machine cannot run a container engine, which the script has said.
	@scripts/test-deploy.sh || [ $$? = 3 ]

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

test-systemd: bin/piko ## Follow the guide to services under a real systemd; needs root
	@scripts/test-systemd.sh

test-deploy: $(INSTALLED) ## Test image, demo, charts and executables; needs root and Debian packages
	@scripts/test-deploy.sh

test-kubernetes: bin/piko ## Follow the guide to Kubernetes with real pods; needs root
	@scripts/test-kubernetes.sh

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
