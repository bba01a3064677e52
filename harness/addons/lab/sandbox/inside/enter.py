"""The first program in a sandbox: opens the ports of its own network on which the lab outside will answer, hands them
out through the socket FD, and becomes the script.

Run as ``enter.py FD PORT,PORT COMMAND...`` with nothing but Python's own modules.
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
    channel.recv(1)  # until somebody listens
signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the script would inherit that
if resource.getrlimit(resource.RLIMIT_DATA)[1] == resource.RLIM_INFINITY:
    resource.setrlimit(resource.RLIMIT_DATA, (4 << 30, 4 << 30))  # no process takes all of the machine's memory
os.execvp(sys.argv[3], sys.argv[3:])
