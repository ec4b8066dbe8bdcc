# surecount's image with your pipeline file and functions. Build the former in its checkout:
#   docker build --tag surecount:local .
ARG SURECOUNT_IMAGE=surecount:local
FROM ${SURECOUNT_IMAGE}
COPY --chown=9999:9999 . /pipelines
