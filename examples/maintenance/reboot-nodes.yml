# Reboot nodes one after another, without costing ovn-central its quorum. The inventory's host names must be the names
# of the Nodes. ovnswap runs on the control node, and reads the cluster from its environment:
#
#   export OVNSWAP_BACKEND=kube OVNSWAP_CONTEXT=prod OVNSWAP_ALLOW_CLUSTER=UID
#   ansible-playbook -i inventory reboot-nodes.yml
- name: Reboot the control plane
  hosts: control_plane
  serial: 1
  any_errors_fatal: true
  gather_facts: false
  tasks:
    - name: Wait until ovn-central allows the stop, and move its leaders away
      ansible.builtin.command:
        argv: [ovnswap, apply, stop, "{{ inventory_hostname }}", --wait, 15m]
      delegate_to: localhost

    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: 900
      become: true

    - name: Wait until the last member has caught up
      ansible.builtin.command:
        argv: [ovnswap, status, --exit-code]
      delegate_to: localhost
      when: inventory_hostname == ansible_play_hosts_all[-1]
      changed_when: false
      register: status
      until: status.rc == 0
      retries: 30
      delay: 20
