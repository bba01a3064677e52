---
- name: Add a fifth member
  hosts: localhost
  connection: local
  vars:
    node: kube-ovn-control-plane5
  gather_facts: false
  tasks:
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

    - name: Compute the addresses
      ansible.builtin.shell: |
        set -euo pipefail
        ip=$(kubectl get node "{{ node }}" -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
        current=$(kubectl -n kube-system get deploy ovn-central -o jsonpath='{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}')
        case ",$current," in *",$ip,"*) echo "already listed" >&2; exit 1 ;; esac
        ips="$current,$ip"
        echo "$ips"
      args:
        executable: /bin/bash
      register: addresses

    - name: Back up and clean the new node
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl ko nb backup
        kubectl ko sb backup
        ssh "{{ node }}" 'if [ -d /etc/origin/ovn ]; then sudo mv /etc/origin/ovn "/etc/origin/ovn.$(date +%s)"; fi'
      args:
        executable: /bin/bash

    - name: Update the controller
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl -n kube-system set env deploy/kube-ovn-controller OVN_DB_IPS="{{ addresses.stdout }}"
        kubectl -n kube-system rollout status deploy/kube-ovn-controller --timeout=15m
      args:
        executable: /bin/bash

    - name: Slow down the rollout
      ansible.builtin.command: >-
        kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":60}}'

    - name: Label the node
      ansible.builtin.command: >-
        kubectl label node "{{ node }}" kube-ovn/role=master --overwrite

    - name: Scale up
      ansible.builtin.command: >-
        kubectl -n kube-system scale deploy ovn-central --replicas=5

    - name: Wait for scheduling
      ansible.builtin.shell: |
        set -euo pipefail
        sleep 10
        kubectl -n kube-system wait pod -l app=ovn-central --for=condition=PodScheduled --timeout=2m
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

    - name: Restore the rollout speed
      ansible.builtin.command: >-
        kubectl -n kube-system patch deploy ovn-central -p '{"spec":{"minReadySeconds":0}}'

    - name: Update the switches
      ansible.builtin.shell: |
        set -euo pipefail
        kubectl -n kube-system set env ds/ovs-ovn OVN_DB_IPS="{{ addresses.stdout }}"
        kubectl -n kube-system rollout status ds/ovs-ovn --timeout=15m
      args:
        executable: /bin/bash
