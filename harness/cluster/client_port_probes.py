"""The script that probes the members' client ports from an ovn-central pod, and its results.

Every route runs this script. ``collect.sh`` has a copy, because it must also work as a single file.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import NamedTuple

from harness.cluster.addresses import is_ip

TIMED_OUT = "timed out"
"""The error of a connection whose packets are dropped."""

REFUSED = "Connection refused"
"""The error of a connection to a port on which no server listens."""

ATTEMPT_TIMEOUTS = (2, 8)
"""The timeout of each attempt, in seconds. The second one allows for a server that is busy with a large database."""

MAX_SECONDS_PER_MEMBER = 4 * (sum(ATTEMPT_TIMEOUTS) + len(ATTEMPT_TIMEOUTS))
"""The longest time that the script needs for one address: two ports, each also tried at the pod's own address."""

PROBE_SCRIPT = f"""scheme=tcp; tls=;
if [ "${{ENABLE_SSL:-false}}" != false ]; then
  scheme=ssl;
  tls="-p /var/run/tls/key -c /var/run/tls/cert -C /var/run/tls/cacert";
fi;
connect() {{
  for seconds in {" ".join(map(str, ATTEMPT_TIMEOUTS))}; do
    client="ovsdb-client --timeout=$seconds $tls";
    error=$($client list-dbs "$scheme:[$1]:$port" 2>&1 >/dev/null) &&
      return;
    [ $? = 142 ] && error="timed out" || sleep 1;
  done 2>/dev/null;
  false;
}};
for ip in "$@"; do
  for port in ${{NB_PORT:-6641}} ${{SB_PORT:-6642}}; do
    state=open;
    if ! connect "$ip"; then
      cause=$(echo "$error" | tail -n 1 | cut -c -200);
      state="not checked: $cause";
      [ "$ip" != "$POD_IP" ] && connect "$POD_IP" &&
        state="blocked: $cause";
    fi;
    echo "from $POD_IP to $ip port $port: $state";
  done;
done
"""
"""A script that connects to both client ports of each address in its arguments, and prints one line for each port.

It uses the same variables and TLS files as Kube-OVN's start-db.sh. A port counts as blocked only if the same command
works at the pod's own address. A missing program or certificate is therefore not mistaken for a firewall.

A busy server looks blocked too, so the script also reports the pod's own ports. The caller must ignore a blocked port
unless the pod at that address reports it as open.
"""

CONFIRMED_BLOCKS_SED = r"s/^from \(.*\) to \1 port \(.*\): open$/ to \1 port \2: blocked/p"
"""A program for ``sed -n`` that turns the results of all pods into the ``grep -F`` patterns of a blocked port."""


class PortState(Enum):
    """The result of a probe. The values appear in cluster files."""

    OPEN = "open"
    BLOCKED = "blocked"
    UNKNOWN = "not checked"


class PortProbe(NamedTuple):
    """One attempt to connect from the pod at the address ``source`` to ``port`` at the address ``target``.

    ``port`` is 0 if the attempts for both ports could not be made.
    """

    source: str
    target: str
    port: int
    state: PortState
    error: str = ""


def add_missing_probes(probes: Iterable[PortProbe], errors: Mapping[str, str]) -> tuple[PortProbe, ...]:
    """Return the ``probes`` between the addresses in ``errors``, and an unknown result for each incomplete pair.

    ``errors`` maps each address to the reason why results from its pod may be missing. A pod's probes of its own
    address only confirm the others, and are not returned.
    """
    by_pair: dict[tuple[str, str], list[PortProbe]] = {}
    for probe in _discard_unconfirmed_blocks(tuple(probes)):
        by_pair.setdefault((probe.source, probe.target), []).append(probe)
    complete = []
    for source, error in errors.items():
        for target in errors:
            if target == source:
                continue
            results = by_pair.get((source, target), [])
            complete += results
            if len(results) < 2:  # A member has one port for each database.
                complete.append(PortProbe(source, target, 0, PortState.UNKNOWN, error))
    return tuple(complete)


def _discard_unconfirmed_blocks(probes: tuple[PortProbe, ...]) -> Iterator[PortProbe]:
    """Yield ``probes``, but mark a blocked port as unknown unless its server has answered its own pod.

    A server accepts one connection at a time, so a probe can time out behind many reconnecting clients.
    """
    local = [probe for probe in probes if probe.source == probe.target]
    answered = {(probe.target, probe.port) for probe in local if probe.state is PortState.OPEN}
    for probe in probes:
        # Without any local result, the input cannot show that a server was busy.
        if local and probe.state is PortState.BLOCKED and (probe.target, probe.port) not in answered:
            error = f"port {probe.port} of {probe.target} has not answered its own pod either, so it may be busy"
            yield probe._replace(state=PortState.UNKNOWN, error=f"{error} ({probe.error})")
        else:
            yield probe


_STATES = "|".join(state.value for state in PortState)
_RESULT_PATTERN = re.compile(rf"from (\S+) to (\S+) port ([0-9]{{1,5}}): ({_STATES})(?:: ?(.*))?")


def parse_probe(line: str) -> PortProbe | None:
    """Parse one line of the output of :data:`PROBE_SCRIPT`. Return None for any other line."""
    match = _RESULT_PATTERN.fullmatch(line.strip())
    if match is None or not (is_ip(match[1]) and is_ip(match[2])):
        return None
    return PortProbe(match[1], match[2], int(match[3]), PortState(match[4]), match[5] or "")
