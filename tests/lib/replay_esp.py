"""replay_esp.py INTERFACE [COPIES]

Captures one ESP packet of a host that leaves the interface, and sends it again five times a second, by default for ten minutes.
"""
import socket
import sys
import time

ETH_P_ALL = 3
ROUTER = 1  # the last byte of the source address of path probes

with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
    link.bind((sys.argv[1], ETH_P_ALL))
    link.settimeout(600)
    print("listening", flush=True)
    for _ in range(100000):
        frame, (_, _, direction, *_) = link.recvfrom(2048)
        if direction == socket.PACKET_OUTGOING and frame[12:14] == b"\x08\x00" and frame[23] == socket.IPPROTO_ESP and frame[29] != ROUTER:
            break
    for _ in range(int(sys.argv[2]) if len(sys.argv) > 2 else 3000):
        link.send(frame)
        time.sleep(0.2)
