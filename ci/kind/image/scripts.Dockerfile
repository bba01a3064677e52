# The additions that the scripts in LAB_SCRIPTS need. BASE is the lab's image, built on a base with ovn-ctl and Python.
ARG BASE
FROM ${BASE}
# Debian does not ship this schema with the servers. This version has only the columns that the script and the server write.
COPY local-config.ovsschema /usr/share/openvswitch/
RUN ["/bin/bash", "-c", "mkdir -p /usr/local/bin && ln -s /kube-ovn/patched-ovsdb-tool.sh /usr/local/bin/ovsdb-tool"]
COPY scripts/ /kube-ovn/
ENV OVN_DBDIR=/etc/ovn
