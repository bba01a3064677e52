#!/usr/bin/env python3
"""Restart ovn-central, with the nb leader last."""

import json
import re
import subprocess
import sys
import time


def kubectl(*args):
    return subprocess.check_output(["kubectl", *args], text=True)


def system(*args):
    return kubectl("-n", "kube-system", *args)


def get(*args):
    return json.loads(system("get", *args, "-o", "json"))


def is_healthy(database, size):
    try:
        status = kubectl("ko", database, "status")
    except subprocess.CalledProcessError:
        return False
    recent = [age for age in re.findall(r"last msg (\d+) ms", status) if int(age) < 3000]
    return status.count(" at tcp:") == size and len(recent) == size - 1


def wait_for_raft(size):
    for _ in range(60):
        time.sleep(8)
        if is_healthy("nb", size) and is_healthy("sb", size):
            return
    sys.exit(f"timed out waiting for {size} healthy members")


def main():
    pods = [pod["metadata"] for pod in get("pods", "-l", "app=ovn-central")["items"]]
    pods.sort(key=lambda pod: pod["labels"].get("ovn-nb-leader") == "true")
    wait_for_raft(len(pods))
    for pod in pods:
        system("delete", "pod", pod["name"], "--wait=false")
        time.sleep(40)
        wait_for_raft(len(pods))


if __name__ == "__main__":
    main()
