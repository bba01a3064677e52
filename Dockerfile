# The ovnswap image for Jobs and CronJobs. See docs/how-to/monitor.md.
#
#   docker build -t ovnswap .
#
# BASE must be a Debian or Ubuntu image with Python 3.15 or later, including the venv module.
ARG BASE=python:3.15-slim-trixie

FROM ${BASE} AS build
RUN python3 -m venv /opt/ovnswap
COPY . /source
RUN /opt/ovnswap/bin/pip install --no-cache-dir -c /source/ci/constraints.txt '/source[kube]'

FROM ${BASE}
# ovsdb-tool converts a backup if ovn-central has too little memory for that, and reads a backup before a restore.
RUN apt-get update \
 && apt-get install -y --no-install-recommends openvswitch-common \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --uid 65532 --user-group --create-home ovnswap
COPY --from=build /opt/ovnswap /opt/ovnswap
ENV PATH=/opt/ovnswap/bin:$PATH PYTHONUNBUFFERED=1
# The kubelet can verify runAsNonRoot only for a numeric user.
USER 65532:65532
WORKDIR /home/ovnswap
ENTRYPOINT ["ovnswap"]
CMD ["--help"]
