"""The conditions that diagnosis detects, with one module per topic.

``CATALOGUE`` lists them in reporting order, with the most dangerous first. Start with ``tls.py``, which is short.
``docs/development.md`` explains how to add a condition.
"""

from harness.procedures.diagnosis import releases
from harness.procedures.diagnosis.base import Condition
from harness.procedures.diagnosis.conditions import (
    access,
    clients,
    installation,
    logged_faults,
    new_pods,
    nodes,
    non_members,
    outage,
    pasted_input,
    plan_blockers,
    quorum,
    reverted_change,
    size,
    storage,
    symptoms,
    tls,
    wrong_values,
)

CATALOGUE: tuple[Condition, ...] = (
    wrong_values.detect_unexplained_state,
    wrong_values.detect_invalid_node_ips,
    pasted_input.detect_truncated_input,
    access.detect_exec_failure,
    reverted_change.detect_old_configuration,
    *(
        non_members.detect_last_copy,
        pasted_input.detect_outdated_input,
        quorum.detect_permanent_quorum_loss,
        non_members.detect_second_cluster,
    ),
    storage.detect_empty_nb,
    *(outage.detect_missing_tls, logged_faults.detect_expired_certificate, logged_faults.detect_invalid_certificate),
    outage.detect_all_addresses_changed,
    *(
        quorum.detect_unreachable_majority,
        quorum.detect_unresponsive_database,
        quorum.detect_unqueried_leader,
        quorum.detect_isolated_leader,
    ),
    *(quorum.detect_two_leaders, installation.detect_standalone_database, installation.detect_unsupported_mode),
    *(
        storage.detect_replaced_file,
        storage.detect_cluster_id_mismatch,
        storage.detect_inconsistent_data,
        storage.detect_full_disk,
        storage.detect_damaged_file,
    ),
    *(symptoms.file_check_failed, symptoms.second_network),
    *(
        non_members.detect_dropped_database,
        non_members.detect_member_of_one_database,
        non_members.detect_pending_addition,
    ),
    *(
        tls.tls_off,
        tls.detect_tls_rotation,
        tls.tls_switched,
        quorum.detect_no_leader,
        plan_blockers.detect_stale_members,
    ),
    *(
        wrong_values.detect_differing_node_address,
        nodes.detect_changed_address,
        nodes.detect_deleted_node_object,
        nodes.detect_dead_drained_node,
        nodes.detect_unresponsive_node,
        nodes.detect_missing_pod,
    ),
    *(non_members.detect_kicked_server, quorum.detect_unlisted_nb_leader),
    storage.detect_low_space,  # A full disk makes a member unresponsive, and waiting does not fix that.
    *(
        non_members.detect_start_without_files,
        plan_blockers.detect_unresponsive_member,
        nodes.detect_member_not_in_node_ips,
    ),
    *(quorum.detect_missing_connection, quorum.detect_missing_northd, new_pods.detect_inactive_northd),
    new_pods.detect_controller_hang,
    *(clients.detect_blocked_port, clients.detect_unchecked_ports),
    storage.detect_unchecked_space,
    *(logged_faults.detect_recent_error, logged_faults.detect_possible_error, logged_faults.detect_unread_logs),
    storage.detect_unread_ports,
    *(symptoms.northd_failure, symptoms.stale_client, symptoms.wrong_leader_label, symptoms.file_not_verified),
    *(plan_blockers.HALFWAY, nodes.detect_label_mismatch, nodes.detect_unschedulable_node),
    *(
        plan_blockers.PODS,
        plan_blockers.detect_incomplete_rollout,
        pasted_input.incomplete_input,
        pasted_input.detect_unrecognized_input,
        clients.detect_unserved_client,
        plan_blockers.DRIFT,
        new_pods.detect_stopped_controller,
        new_pods.detect_stopped_switches,
    ),
    *(
        storage.detect_unqueried_storage,
        storage.detect_unread_file,
        storage.detect_stale_files,
        plan_blockers.detect_unsafe_release,
        size.detect_short_northd_probe,
        size.detect_low_memory_limit,
        size.detect_short_liveness_probe,
        size.detect_short_election_timer,
        size.detect_overridden_election_timer,
        releases.detect_unfinished_upgrade,
        releases.detect_unknown_scripts,
        installation.detect_known_ovs_bugs,
    ),
)
