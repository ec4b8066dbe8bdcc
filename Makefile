# `make demo` and `make test` do all their own set-up. ARGS="…" passes options on.
PYTHON ?= python$(shell cat .python-version)
VENV := .venv
BIN := $(VENV)/bin
ARGS ?=
# Tests start hundreds of Python processes, which would compile the same modules each time.
unexport PYTHONDONTWRITEBYTECODE

# The parts of the set-up. Each command makes only those that it needs, two at a time.
PACKAGES := $(VENV)/.runtime
TOOLS := $(VENV)/.installed
COMPILED := $(VENV)/.compiled
JARS := java/target/.fetched
CACHES := java/target/caches/.made
PREPARE := $(MAKE) --silent --no-print-directory --jobs=2 CHECK_MACHINE="$(PYTHON) deploy/wheel/jars.py"
INSTALL := $(BIN)/python deploy/install.py

.PHONY: help setup docs dist demo bench test test-release test-containers lint lock classes images clean

help: ## this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

setup: ## .venv with surecount and the tools for developing, the jars, and Java's caches for quicker starts
	@+$(PREPARE) $(TOOLS) $(CACHES) $(COMPILED)

docs: $(TOOLS) $(VENV)-docs/.installed ## the docs site, in build/site, and its pages that follow from the code
	@$(BIN)/python -m docs.generate
	@$(VENV)-docs/bin/zensical build --strict

dist: $(TOOLS) ## an sdist, and from it a wheel with the jars, in dist/
	@$(BIN)/pyproject-build --no-isolation --config-setting=quiet=1

demo: ## a real cluster, a kill in the middle, books that balance
	@+$(PREPARE) $(PACKAGES) $(JARS)
	@$(BIN)/surecount demo $(ARGS)

bench: setup ## measurements on a separate cluster: make bench ARGS="latency"
	@$(BIN)/python -m benchmarks $(ARGS)

# Some tests wait, so there is one worker more than there are cores.
test: setup ## the first story, unit tests with few examples, and the bills; ARGS="PATH …" goes to a plain pytest
ifeq ($(ARGS),)
	@SURECOUNT_FAST_TESTS=1 $(BIN)/python -m pytest -q -r fE --disable-warnings -n $$(($$(nproc) + 1)) --dist worksteal \
		tests/stories/test_exactly_once.py tests/unit tests/behaviour/test_bill*.py tests/behaviour/test_periods.py
else
	@$(BIN)/python -m pytest $(ARGS)
endif

# What has passed is noted for this commit, its changed and new files, and the seed.
CODE = $(shell { git rev-parse HEAD; git diff HEAD; git ls-files --others --exclude-standard | git hash-object --stdin-paths; \
	echo "$$SURECOUNT_SEED"; } | git hash-object --stdin)

test-release: setup ## what CI leaves out; it resumes where it was stopped. ARGS="PATH …" runs a part, ARGS="-m soak" the soak
	@$(BIN)/python -m pytest -m "release and not soak" -p tests.support.resuming --resume=.cache/passed/$(CODE) $(ARGS)

test-containers: $(TOOLS) ## build the image and run docker-compose.yml, with Docker or else Podman; part of the soak
	@$(BIN)/python -m pytest tests/containers -m soak -v -x --durations 0 $(ARGS)

lint: $(TOOLS) ## ruff, mypy, and which folder may import which
	@$(BIN)/ruff format --check .
	@$(BIN)/ruff check .
	@$(BIN)/mypy
	@$(BIN)/lint-imports --no-cache --no-logo

LOCK := $(BIN)/uv pip compile --quiet --system-certs --generate-hashes --no-annotate --no-header $(ARGS)

lock: ## pin what pyproject.toml asks for, with hashes, for production and for developing; ARGS=--upgrade
	@$(LOCK) --output-file requirements.lock pyproject.toml
	@$(LOCK) --extra dev --constraint requirements.lock --output-file requirements-dev.lock pyproject.toml
	@$(LOCK) --output-file deploy/installer.lock deploy/installer.in
	@$(LOCK) --output-file docs/requirements.lock docs/requirements.in

classes: setup ## record which classes Flink and Kafka load, for Java's caches; after an upgrade of these or of Java
	@$(BIN)/python -m tests.support.class_lists

images: ## pin base images and those of monitoring by digest, in deploy/images.env; asks their registry with docker
	@sed -n -e 's/^ARG \([A-Z_]*_IMAGE\)=\(.*\)/\1 \2/p' -e 's/^ *image: $${\([A-Z_]*_IMAGE\):-\(.*\)}$$/\1 \2/p' \
		Dockerfile docker-compose.yml | while read -r name image; do \
		digest=$$(docker buildx imagetools inspect --format '{{.Manifest.Digest}}' "$$image") || exit 1; \
		echo "$$name=$$image@$$digest"; done > deploy/images.env.new
	@mv deploy/images.env.new deploy/images.env

clean: ## remove what set-up made
	rm -rf $(VENV) $(VENV)-docs java/target build dist

$(VENV)/pyvenv.cfg: .python-version
	@$(PYTHON) -c 'import sys; sys.exit(not (3, 13) <= sys.version_info[:2] < (3, 15))' 2>/dev/null || \
		{ echo "surecount needs Python 3.14 or 3.13 as $(PYTHON); name another: make PYTHON=python3.13 …" >&2; exit 2; }
	@$(CHECK_MACHINE)
	@echo "making $(VENV) …"
	@$(PYTHON) -m venv --clear $(VENV) || { rm -f $@; exit 2; }

$(PACKAGES): requirements.lock pyproject.toml | $(VENV)/pyvenv.cfg
	@# An archive of the source may lack these two links.
	@for name in jobs udfs; do test -d surecount/$$name || ln -sfn ../$$name surecount/$$name; done
	@echo "installing Flink, Beam and the other locked packages into $(VENV) …"
	@$(INSTALL) --no-deps --require-hashes -r requirements.lock
	@# Setuptools warns of every editable install. The jars have their own rule, so `make lint` needs no Java.
	@PYTHONWARNINGS=ignore $(INSTALL) --no-deps --no-build-isolation --config-settings jars=skip --editable .
	@touch $@

$(TOOLS): requirements-dev.lock $(PACKAGES)
	@echo "installing pytest, the linters and the other tools for developing …"
	@$(INSTALL) --no-deps --require-hashes -r requirements-dev.lock
	@touch $@

# Otherwise each worker of the first `make test` would compile all modules. That run reports what cannot be imported.
$(COMPILED): $(TOOLS)
	@$(BIN)/python -m pytest --collect-only -q >/dev/null 2>&1 || true
	@touch $@

$(VENV)-docs/.installed: docs/requirements.lock
	@echo "installing the locked packages of the docs site into $(VENV)-docs …"
	@$(PYTHON) -m venv --clear $(VENV)-docs
	@$(VENV)-docs/bin/python deploy/install.py --no-deps --require-hashes -r docs/requirements.lock
	@touch $@

# The tests are compiled, since the unit tests use their classes. tests/stories/test_java.py runs them.
$(JARS): java/pom.xml $(shell find java/src -name '*.java') surecount/_util/private_parts.txt | $(PACKAGES)
	@$(PYTHON) deploy/wheel/jars.py
	@echo "fetching Kafka and the connector with Maven, and building our own jar …"
	@rm -rf java/target
	@MAVEN_OPTS="-XX:TieredStopAtLevel=1 $$MAVEN_OPTS" mvn --batch-mode --quiet --file java/pom.xml -DskipTests package \
		-Dflink.home="$$(echo $(CURDIR)/$(VENV)/lib/python*/site-packages/pyflink)"
	@touch $@

$(CACHES): $(PACKAGES) $(JARS) $(wildcard surecount/cluster/local/classes/*) surecount/cluster/local/aot_cache.py
	@echo "making Java's ahead-of-time caches, for quicker starts …"
	@$(BIN)/python -m surecount.cluster.local.cache_maker
	@touch $@
