---
- name: Restart ovn-central
  hosts: masters
  serial: 1
  any_errors_fatal: true
  gather_facts: false
  tasks:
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
      delegate_to: localhost

    - name: Delete the pod
      ansible.builtin.command: >-
        kubectl -n kube-system delete pod -l app=ovn-central --field-selector "spec.nodeName={{ inventory_hostname }}"
      delegate_to: localhost

    - name: Let the pod start
      ansible.builtin.pause:
        seconds: 20

    - name: Wait for the Deployment
      ansible.builtin.command: >-
        kubectl -n kube-system rollout status deploy/ovn-central --timeout=15m
      delegate_to: localhost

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
      delegate_to: localhost
