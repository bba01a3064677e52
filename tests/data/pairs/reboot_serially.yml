---
- name: Reboot the control plane
  hosts: kube_control_plane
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

    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: 900
      become: true

    - name: Wait for the node
      ansible.builtin.command: >-
        kubectl wait node/{{ inventory_hostname }} --for=condition=Ready --timeout=5m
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
