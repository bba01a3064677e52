"""The entry point of a sandbox.

It opens listening sockets in the sandbox's network namespace, passes them to the lab through the socket FD, and then
executes the script. Run it as ``enter.py FD PORT,PORT COMMAND...``. It may use only the standard library.
"""

import array
import os
import resource
import signal
import socket
import sys

with socket.socket(fileno=int(sys.argv[1])) as channel:
    opened = []
    for port in sys.argv[2].split(","):
        one = socket.socket()
        one.bind(("127.0.0.1", int(port)))
        one.listen(64)
        opened.append(one)
    numbers = array.array("i", [one.fileno() for one in opened])
    channel.sendmsg([b"ready"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, numbers)])
    channel.recv(1)  # Wait until the lab is serving the sockets.
signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores SIGPIPE, and the script would inherit that.
if resource.getrlimit(resource.RLIMIT_DATA)[1] == resource.RLIM_INFINITY:
    resource.setrlimit(resource.RLIMIT_DATA, (4 << 30, 4 << 30))  # Keep a process from exhausting the host's memory.
os.execvp(sys.argv[3], sys.argv[3:])
