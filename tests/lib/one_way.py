"""One-way UDP probes between the hosts of a lab (deploy/netlab.sh).

A round trip fails as soon as either half does, which hides the other half. Each flow here is judged only by what
arrives at its destination.
"""
import ctypes
import os
import select
import socket
import threading
import time

PORT = 7007
CLONE_NEWNET = 0x40000000


def host_address(site):
    return f"192.168.{12 + site}.10"


def host_socket(site):
    """Opens the socket in a thread of its own, so that no other thread changes its network namespace."""
    opened = []

    def enter_and_open():
        with open(f"/run/netns/{os.environ['NETLAB']}-h{site}") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
        opened.append(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))

    thread = threading.Thread(target=enter_and_open)
    thread.start()
    thread.join()
    opened[0].bind((host_address(site), PORT))
    opened[0].setblocking(False)
    return opened[0]


class Probes:
    """Sends a datagram on each flow, a pair of sites, every interval_s until stop() is called."""

    def __init__(self, flows, interval_s):
        self.interval_s = interval_s
        self.sent, self.arrived = {flow: [] for flow in flows}, {flow: set() for flow in flows}
        self.last = dict.fromkeys(flows, 0)
        self.sockets = {site: host_socket(site) for site in {site for flow in flows for site in flow}}
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopped.is_set():
            for (source, destination), times in self.sent.items():
                probe = f"{source} {destination} {len(times)}".encode()
                times.append(time.time())
                try:
                    self.sockets[source].sendto(probe, (host_address(destination), PORT))
                except OSError:
                    pass  # It counts as lost.
            self.receive_until(time.time() + self.interval_s)

    def receive_until(self, end):
        while (left := end - time.time()) > 0:
            for ready in select.select(list(self.sockets.values()), [], [], left)[0]:
                source, destination, number = map(int, ready.recv(64).split())
                flow = source, destination
                self.arrived[flow].add(number)
                self.last[flow] = max(self.last[flow], self.sent[flow][number])

    def last_arrival(self, source, destination):
        """Returns when the latest datagram that has arrived was sent, or 0."""
        return self.last[source, destination]

    def lost(self, source, destination, since):
        """Returns how many datagrams were lost, and how many were sent, from then until a second ago."""
        flow, until = (source, destination), time.time() - 1
        numbers = [n for n, moment in enumerate(list(self.sent[flow])) if since <= moment <= until]
        return sum(n not in self.arrived[flow] for n in numbers), len(numbers)

    def stop(self):
        self.stopped.set()
        self.thread.join()
        for opened in self.sockets.values():
            opened.close()
