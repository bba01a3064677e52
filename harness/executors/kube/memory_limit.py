"""Shell fragments that keep a command within the free memory of its container.

ovsdb-tool parses a whole snapshot in memory, which takes seven to ten times the file's size (bench/backup_memory.py).
If that exceeds the container's limit, the kernel may kill the servers in it. The ratio depends on the rows, so the
fragments set a hard limit instead of relying on an estimate.
"""

FREE_MEMORY_SCRIPT = """free=$(cat /proc/meminfo 2>/dev/null | awk '/^MemAvailable:/ { print $2 }')
group=/sys/fs/cgroup
max=$(cat $group/memory.max $group/memory/memory.limit_in_bytes 2>/dev/null)
case $max in
  "" | *[!0-9]*) ;;
  *)
    used=$(cat $group/memory.current $group/memory/memory.usage_in_bytes 2>/dev/null)
    cache=$(cat $group/memory.stat $group/memory/memory.stat 2>/dev/null | awk '/^inactive_file/ { print $2 }')
    own=$(((max - used + cache) / 1024))
    [ "$own" -gt "$free" ] 2>/dev/null || free=$own
    ;;
esac
"""
"""A shell fragment that sets ``$free`` to the KiB left in the container's cgroup or on the node, whichever is less.

It reads the files of both cgroup v1 and v2. Errors are discarded because only the files of one version exist.
"""

LIMIT_MEMORY_SCRIPT = """if [ -n "$free" ]; then
  ulimit -c 0
  ulimit -v "$((free > 4 ? free * 3 / 4 : 1))" 2>/dev/null || true
fi
"""
"""A shell fragment that limits each later command to three quarters of ``$free`` (see :data:`FREE_MEMORY_SCRIPT`).

A command that needs more memory then fails instead of triggering the OOM killer. A failure of ``ulimit`` is ignored,
because it means that a lower limit is already in force.
"""
