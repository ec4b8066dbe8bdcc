# Images from Debian's packages, in place of those that a registry would give. localhost/debian is a minimal Debian.
FROM localhost/debian AS base
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive
RUN echo 'APT::Install-Recommends false; APT::Get::Assume-Yes true; quiet 2;' >/etc/apt/apt.conf.d/stand-in \
    && echo 'Dir::Cache::pkgcache ""; DPkg::Post-Invoke {"rm -f /var/cache/apt/archives/*.deb"};' >>/etc/apt/apt.conf.d/stand-in \
    && echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/stand-in \
    && apt-get update && apt-get install ca-certificates netbase tzdata

FROM base AS python
RUN apt-get install python3 && ln -s /usr/bin/python3 /usr/local/bin/python

FROM python AS python-build
RUN apt-get install python3-venv python3-dev gcc g++

FROM base AS maven
RUN apt-get install openjdk-25-jdk-headless maven

# Like Temurin's JRE: no compiler and no tools, but an archive of its own classes, on which ours build.
FROM maven AS java
RUN tools='attach|compiler|editpad|hotspot|internal\.(ed|jvmstat|le|opt)|jartool|javadoc|jcmd|jconsole|jdeps|jdi|jlink|jpackage|jshell|jstatd' \
    && modules=$(java --list-modules | cut -d@ -f1 | grep -vE "jdk\.($tools)" | paste -sd,) \
    && jlink --output /opt/java/openjdk --add-modules "$modules" \
    && /opt/java/openjdk/bin/java -Xshare:dump

FROM base AS postgres
ENV PGDATA=/var/lib/postgresql/data PATH=/usr/lib/postgresql/17/bin:$PATH
RUN apt-get install postgresql && rm -r /var/lib/postgresql/* && install -d -o postgres -m 700 $PGDATA
STOPSIGNAL SIGINT
CMD ["sh", "-ec", "test -s $PGDATA/PG_VERSION || { initdb -U $POSTGRES_USER --pwfile=$POSTGRES_PASSWORD_FILE $POSTGRES_INITDB_ARGS; echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf; echo create database $POSTGRES_USER | postgres --single postgres; }; exec postgres -h '*'"]

FROM base AS monitoring
RUN apt-get install prometheus prometheus-alertmanager wget && install -d -o nobody /prometheus /alertmanager
USER nobody

FROM monitoring AS prometheus
ENTRYPOINT ["prometheus"]

FROM monitoring AS alertmanager
ENTRYPOINT ["prometheus-alertmanager"]
