#!/bin/bash
# PID 1 of the ovn-central container. Like Kube-OVN's script, it always stops its servers before it exits.
. /kube-ovn/profile.sh
. /kube-ovn/actions.sh
. /kube-ovn/decisions.sh

mkdir -p $RUN $LOG /etc/ovn

trap quit EXIT
trap 'exit 0' TERM INT

decide
