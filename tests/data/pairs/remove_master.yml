---
- name: Remove one of five members
  hosts: localhost
  connection: local
  vars:
    node: kube-ovn-control-plane5
  gather_facts: false
  tasks:
    - name: Compute the addresses
      ansible.builtin.shell: |
        set -euo pipefail
        ip=$(kubectl get node "{{ node }}" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
        current=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
        ips=$(echo "$current" | tr , '\n' | grep -vxF "$ip" | paste -sd, -)
        echo "$ips"
      args:
        executable: /bin/bash
      register: addresses

    - name: Back up
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl ko nb backup
        kubectl ko sb backup
      args:
        executable: /bin/bash

    - name: Wait for 5 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 5
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 4
      retries: 40
      delay: 10
      changed_when: false

    - name: Kick the servers
      ansible.builtin.shell: |
        set -euo pipefail
        ip=$(kubectl get node "{{ node }}" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
        pod=$(kubectl -n kube-system get pod -l app=ovn-central --field-selector "spec.nodeName={{ node }}" -o name)
        for db in nb sb; do
          # Kicking the leader can restart its pod, which fails commands and can lose the kick.
          for attempt in $(seq 10); do
            if status=$(kubectl ko "$db" status) && grep -q 'Role: leader' <<<"$status"; then
              id=$(grep -F "at tcp:[$ip]:" <<<"$status" | awk '{print $1}') || continue 2
              kubectl ko "$db" kick "$id" || true
            fi
            # A stopped pod keeps its leader labels, which misdirect kubectl ko. A running leader restores them.
            kubectl -n kube-system label "$pod" ovn-nb-leader- ovn-sb-leader-
            sleep 15
          done
          exit 1
        done
        kubectl -n kube-system wait "$pod" --for=condition=Ready=false --timeout=3m
      args:
        executable: /bin/bash

    - name: Wait for 4 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 4
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 3
      retries: 40
      delay: 10
      changed_when: false

    - name: Remove the label
      ansible.builtin.command: >-
        kubectl label node {{ node }} kube-ovn/role-

    - name: Scale down
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl -n kube-system scale deploy ovn-central --replicas=4
        kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":60}}'
      args:
        executable: /bin/bash

    - name: Wait for 4 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 4
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 3
      retries: 40
      delay: 10
      changed_when: false

    - name: Update the members
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl -n kube-system set env deploy/ovn-central NODE_IPS="{{ addresses.stdout }}"
        kubectl -n kube-system rollout status deploy/ovn-central --timeout=15m
      args:
        executable: /bin/bash

    - name: Wait for 4 responsive members
      ansible.builtin.command: kubectl ko {{ item }} status
      loop: [nb, sb]
      register: raft
      until: >-
        raft.rc == 0 and raft.stdout.count(' at tcp:') == 4
        and raft.stdout | regex_findall('last msg [12]?[0-9]{1,3} ms') | length == 3
      retries: 40
      delay: 10
      changed_when: false

    - name: Restore the rollout speed
      ansible.builtin.command: >-
        kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'

    - name: Update the clients
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl -n kube-system set env deploy/kube-ovn-controller OVN_DB_IPS="{{ addresses.stdout }}"
        kubectl -n kube-system rollout status deploy/kube-ovn-controller --timeout=15m
        kubectl -n kube-system set env ds/ovs-ovn OVN_DB_IPS="{{ addresses.stdout }}"
        kubectl -n kube-system rollout status ds/ovs-ovn --timeout=15m
      args:
        executable: /bin/bash

    - name: Archive the files
      ansible.builtin.command: >-
        ssh "{{ node }}" 'd=$(sudo mktemp -d /etc/origin/ovn-old.XXXXXX) && sudo mv /etc/origin/ovn/ovn?b_db.* "$d"'
