"""The restarts of ovs-ovn: when one can be deferred or avoided, and how they are counted."""
