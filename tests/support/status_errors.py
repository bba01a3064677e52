"""The output of failed status queries, by whether it proves that the server has stopped."""

_SOCKET = "/var/run/ovn/ovnnb_db.ctl"
_WARNING = f"2027-01-02T03:04:05Z|00001|unixctl|WARN|failed to connect to {_SOCKET}\n"
_CANNOT_CONNECT = f'{_WARNING}ovn-appctl: cannot connect to "{_SOCKET}"'

STOPPED = {
    "killed": f"{_CANNOT_CONNECT} (Connection refused)",
    "exited": f"{_CANNOT_CONNECT} (No such file or directory)",
    "no-container": 'error: unable to upgrade connection: container not found ("ovn-central")',
}

UNKNOWN = {
    "denied": f"{_CANNOT_CONNECT} (Permission denied)",
    "no-descriptors": f"{_CANNOT_CONNECT} (Too many open files)",
    "timeout": "2027-01-02T03:04:05Z|00001|fatal_signal|WARN|terminating with signal 14 (Alarm clock)",
    "closed": f"ovn-appctl: {_SOCKET}: transaction error (End of file)",
    "no-library": "ovn-appctl: error while loading shared libraries: libovn.so.0: No such file or directory",
    "no-process-slot": "sh: 1: Cannot fork",
    "no-kubelet": "Error from server: error dialing backend: dial tcp 192.0.2.7:10250: connect: connection refused",
    "no-output": "",
}
