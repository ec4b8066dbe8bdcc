# One image for every role: broker, zookeeper, jobmanager, taskmanager, surecount. See docs/guides/applications.md.
# What is inside has its versions in requirements.lock and java/pom.xml; here are those of Python and Java only.
# These tags move. `make images` writes what they are now, by digest, into deploy/images.env, for builds to use.
ARG MAVEN_IMAGE=maven:3.10-eclipse-temurin-25
ARG JAVA_IMAGE=eclipse-temurin:25-jre
ARG PYTHON_IMAGE=python:3.14-slim

FROM ${JAVA_IMAGE} AS java

FROM ${PYTHON_IMAGE} AS packages
WORKDIR /opt/surecount
COPY requirements.lock deploy/wheel/pyflink_files.py ./
# At the path where it will be used: a virtual environment cannot be moved.
RUN python -m venv .venv \
    && .venv/bin/pip install --no-cache-dir --disable-pip-version-check --no-deps --require-hashes -r requirements.lock \
    && .venv/bin/python pyflink_files.py

FROM ${MAVEN_IMAGE} AS jars
WORKDIR /opt/surecount
COPY java java
COPY surecount/_util/private_parts.txt surecount/_util/
# CI runs the tests of the jar.
COPY --from=packages /opt/surecount/.venv/lib lib
RUN mvn --batch-mode --quiet --file java/pom.xml -Dmaven.test.skip=true package \
        -Dflink.home="$(echo "$PWD"/lib/python*/site-packages/pyflink)"

FROM ${PYTHON_IMAGE}
# A number, so that Kubernetes can tell that it is not root. The folders are made here for their owner: a volume that
# is mounted there for the first time takes it on.
RUN groupadd --gid 9999 surecount \
    && useradd --uid 9999 --gid 9999 --create-home surecount \
    && mkdir -p /var/lib/surecount /state /spool /generated /pipelines \
    && chown surecount:surecount /var/lib/surecount /state /spool /generated
COPY --from=java /opt/java/openjdk /opt/java/openjdk
WORKDIR /opt/surecount
COPY --from=jars /opt/surecount/java/target java/target
COPY --from=packages /opt/surecount/.venv .venv
COPY flink-conf flink-conf
COPY udfs udfs
COPY jobs jobs
COPY examples examples
COPY surecount surecount
COPY deploy/entrypoint.sh deploy/
# The script is for `docker exec`, which passes by the entrypoint.
RUN .venv/bin/python -m compileall -q surecount udfs jobs \
    && printf '#!/bin/sh\nexec /opt/surecount/deploy/entrypoint.sh surecount "$@"\n' >/usr/local/bin/surecount \
    && chmod 755 /usr/local/bin/surecount
ENV JAVA_HOME=/opt/java/openjdk \
    SURECOUNT_ROLE_DIR=/var/lib/surecount
# Java's ahead-of-time caches. Without them, the image only starts more slowly.
RUN .venv/bin/python -m surecount.cluster.local.cache_maker && chmod -R a+rX java/target/caches
USER 9999:9999
WORKDIR /pipelines
ENTRYPOINT ["/opt/surecount/deploy/entrypoint.sh"]
CMD ["surecount", "--help"]
