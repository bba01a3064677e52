---
- name: Rebuild one member
  hosts: localhost
  connection: local
  vars:
    node: kube-ovn-control-plane3
  gather_facts: false
  tasks:
    - name: Back up
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl ko nb backup
        kubectl ko sb backup
      args:
        executable: /bin/bash

    - name: Wait for 3 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 3
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 2
      retries: 40
      delay: 10
      changed_when: false

    - name: Kick the servers
      ansible.builtin.shell: |
        set -euo pipefail
        ip=$(kubectl get node "{{ node }}" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
        current=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
        if [ "${current%%,*}" = "$ip" ]; then
          echo "{{ node }} is first in NODE_IPS and could bootstrap a new cluster" >&2
          exit 1
        fi
        for db in nb sb; do
          # Kicking the leader can restart its pod, which fails commands and can lose the kick.
          for attempt in $(seq 10); do
            if status=$(kubectl ko "$db" status) && grep -q 'Role: leader' <<<"$status"; then
              id=$(grep -F "at tcp:[$ip]:" <<<"$status" | awk '{print $1}') || continue 2
              kubectl ko "$db" kick "$id" || true
            fi
            sleep 15
          done
          exit 1
        done
      args:
        executable: /bin/bash

    - name: Wait for 2 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 2
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 1
      retries: 40
      delay: 10
      changed_when: false

    - name: Archive the files
      ansible.builtin.command: >-
        ssh "{{ node }}" 'd=$(sudo mktemp -d /etc/origin/ovn-old.XXXXXX) && sudo mv /etc/origin/ovn/ovn?b_db.* "$d"'

    - name: Restart the pod
      ansible.builtin.command: >-
        kubectl -n kube-system delete pod -l app=ovn-central --field-selector "spec.nodeName={{ node }}"

    - name: Wait for 3 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 3
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 2
      retries: 40
      delay: 10
      changed_when: false

    - name: Wait for the pod
      ansible.builtin.command: >-
        kubectl -n kube-system rollout status deploy/ovn-central --timeout=15m
