# The commands of this project. `make verify` is the gate: it changes no file, and every CI run includes it.

CARGO ?= cargo
# The RocketMQ release of the interop, failover, migration and soak tests.
JAVA_RELEASE ?= 5.5.1
# The seeds that `make sim` runs: so many from FIRST on, or only SEED, with all that happens in it.
# SEED is also the seed of `make chaos` and `make soak`, which is random otherwise.
COUNT ?= 1000
FIRST ?= 0
SEED ?=
# More arguments for the test executable of `make sim`, such as --include-ignored.
SIM_ARGS ?=
# How long `make chaos` injects faults, and `make fuzz` tries each target, seconds.
DURATION_S ?= 60
# How long `make sim-fresh` tries new seeds.
SIM_MINUTES ?= 30
# How long messages flow in `make soak`.
SOAK_MINUTES ?= 10
# How many masters fail in `make failover-rounds`.
ROUNDS ?= 20

.DEFAULT_GOAL := help
.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: dist deb
dist: ## the release tarball and its checksum, in target/dist
	@scripts/dist.sh

deb: ## the Debian package, in target/debian (needs cargo-deb)
	@scripts/dist.sh --deb

.PHONY: verify fmt-check shellcheck lint-scripts lint doc test tidy
verify: fmt-check lint-scripts lint doc test tidy ## everything that must be green; changes nothing

fmt-check:
	$(CARGO) fmt --all -- --check

shellcheck:
	scripts/lint.sh shell

lint-scripts: ## linters and type checkers for shell, Python, JavaScript and Go
	scripts/lint.sh

lint: ## clippy, warnings are errors
	$(CARGO) clippy --workspace --all-targets --test processes --locked -- -D warnings
	$(CARGO) clippy --package raft-namesrv --lib --examples --no-default-features --locked -- -D warnings

doc: ## the API pages, with no broken link
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --document-private-items --locked

test: ## all tests that need nothing but cargo: the README's command, and the other tests with processes
	$(CARGO) test --workspace --locked
	$(CARGO) test --workspace --locked --test processes

tidy: ## the checks that need a git checkout: leftovers, scripts and links
	$(CARGO) test --workspace --locked --test tidy -- --ignored

.PHONY: supply-chain
supply-chain: ## cargo deny, advisories too, and a software bill of materials
	scripts/supply-chain.sh

.PHONY: fix
fix: ## let the tools rewrite what they can
	$(CARGO) clippy --workspace --all-targets --test processes --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

.PHONY: sim
sim: ## simulated clusters under faults, COUNT=n seeds; SEED=n runs one again and tells what happens
	RUSTFLAGS="--cfg tokio_unstable" SIM_COUNT=$(COUNT) SIM_FIRST=$(FIRST) SIM_SEED=$(SEED) \
	  $(CARGO) test --workspace --locked --no-default-features --profile sim --test sim -- --nocapture $(SIM_ARGS)

.PHONY: sim-fresh
sim-fresh: ## the simulation with seeds that have never run, for SIM_MINUTES minutes
	SIM_SECONDS=$$(($(SIM_MINUTES) * 60)) $(MAKE) sim FIRST=$$(date +%s)000 SIM_ARGS=invariants_hold

.PHONY: soak soak-raft soak-brokers
soak: soak-raft soak-brokers ## both soak tests

soak-brokers: ## a real broker, producer and consumer under the chaos mix, for SOAK_MINUTES minutes
	scripts/soak.sh --release $(JAVA_RELEASE) --seconds $$(($(SOAK_MINUTES) * 60)) $(if $(SEED),--seed $(SEED))

soak-raft: ## minutes of full load with snapshots on three logs of a real disk, under which the core must live
	$(CARGO) test --release --locked -p raft --test in_process sustained -- --ignored --nocapture

.PHONY: monitoring-test
monitoring-test: ## metrics, alert rules and dashboard under a real Prometheus
	scripts/monitoring-test.sh

.PHONY: page-test
page-test: ## the page in headless Chromium; screenshots go to target/screenshots
	scripts/page-test.sh

.PHONY: interop
interop: ## real brokers, Java and Go clients and mqadmin around three nodes
	scripts/interop.sh --release $(JAVA_RELEASE)
	scripts/interop.sh --release $(JAVA_RELEASE) --address-server
	scripts/interop.sh --release $(JAVA_RELEASE) --cluster-test
	scripts/interop.sh --release $(JAVA_RELEASE) --secure
	scripts/interop.sh --release $(JAVA_RELEASE) --securing
	scripts/interop.sh --release $(JAVA_RELEASE) --frozen 1 --pauses 15

.PHONY: install-test
install-test: ## cargo install from a path and from git, and the tarball
	scripts/install-test.sh path git tarball

.PHONY: compose-test
compose-test: ## the image and docker-compose.yml, with a Docker daemon of their own (as root)
	scripts/compose-test.sh

.PHONY: upgrade-test
upgrade-test: ## a cluster of the last release is upgraded to this build
	scripts/upgrade-test.sh

.PHONY: kubernetes-test package-test migration-test manifests
kubernetes-test: ## the chart on a real Kubernetes of its own (as root)
	scripts/kubernetes-test.sh

package-test: ## the Debian package under systemd, in a container (as root)
	scripts/package-test.sh

migration-test: ## from Java's nameservers to a cluster and back, while messages flow
	scripts/migration-test.sh --release $(JAVA_RELEASE)

.PHONY: junit-test
junit-test: ## the JUnit example, with a real broker
	bash -ec '. scripts/lib/common.sh; binary; mvn -q -B -f examples/junit test'

.PHONY: failover-test failover-rounds
failover-test: ## real brokers fail over, and move here from Java's controller, while messages flow
	scripts/failover-test.sh --release $(JAVA_RELEASE)
	scripts/failover-test.sh --release $(JAVA_RELEASE) --import

failover-rounds: ## ROUNDS failovers of real brokers while nodes are killed; counts lost messages
	scripts/failover-test.sh --release $(JAVA_RELEASE) --rounds $(ROUNDS)

MANIFESTS ?= deploy/kubernetes
# $(call render,FILE,OPTIONS OF HELM)
render = rendered=$$(helm template raft-namesrv deploy/kubernetes/chart --kube-version 1.27 --set existingSecret=raft-namesrv $(2)) && \
  printf '%s\n' '\# Written by `make manifests`. README.md says how to use it.' "$$rendered" | grep . >$(MANIFESTS)/$(1)
manifests: ## write the plain Kubernetes manifests from the chart
	$(call render,raft-namesrv.yaml)
	$(call render,backup.yaml,--set backup.enabled=true --show-only templates/backup.yaml)

.PHONY: chaos dead-host power-cut
chaos: ## every kind of fault under load for DURATION_S seconds, with a checked history
	scripts/chaos/mix.sh --seconds $(DURATION_S) $(if $(SEED),--seed $(SEED))

dead-host: ## a broker's host vanishes without a word (as root)
	scripts/dead-host-test.sh

power-cut: ## what log and snapshots keep when the power goes (as root)
	scripts/power-cut.sh

.PHONY: fuzz
fuzz: ## every parser, DURATION_S seconds each (nightly toolchain and cargo-fuzz)
	scripts/fuzz.sh --seconds $(DURATION_S)
