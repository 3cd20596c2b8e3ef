"""Decides from sample packets and addresses what a policy change needs. It shares no code with the product.

A policy is {"groups": {name: settings}, "psk": {peer: secret}}. The samples distinguish all prefixes and services that the test uses.
"""
import functools
import ipaddress
import itertools
import json

HOSTS = (("192.168.13.10", "192.168.14.10", "192.168.200.1", "172.16.0.1", "172.20.0.1", "10.9.0.1"), ("fd00::1", "fd00:8000::1"))
SERVICES = (("icmp", None, None), *itertools.product(("tcp", "udp"), (53, 40000), (53, 443, 40000)))
PACKETS = [(src, dst, *service) for family in HOSTS for src in family for dst in family for service in SERVICES]
ROUTERS = [f"10.1.{n}.2" for n in (*range(13, 19), *range(100, 132))]
MODES = ("receive-only", "passive", "encrypt")


@functools.cache
def covers(prefix, address):
    return ipaddress.ip_address(address) in ipaddress.ip_network(prefix)


def is_encrypted(acl, packet):
    src, dst, *service = packet
    for entry in acl:
        if covers(entry["src"], src) and covers(entry["dst"], dst):
            if all(entry.get(field, value) == value for field, value in zip(("protocol", "src_port", "dst_port"), service)):
                return entry.get("action", "permit") == "permit"
    return False


@functools.cache
def encrypted_packets(name, acl_json):
    acl = json.loads(acl_json)
    return {(name, packet) for packet in PACKETS if is_encrypted(acl, packet)}


def protection(policy):
    packets = set().union(*(encrypted_packets(name, json.dumps(group["policy"])) for name, group in policy["groups"].items()))
    return packets | {(name, mode) for name, group in policy["groups"].items() for mode in MODES[:MODES.index(group["mode"]) + 1]}


def access(policy):
    members = {(name, router) for name, group in policy["groups"].items() for router in ROUTERS
               if "members" not in group or any(covers(prefix, router) for prefix in group["members"])}
    return members | {("key", peer) for peer in policy["psk"]}


def needs(before, after, ever_granted):
    """Returns the flags without which the change must be refused."""
    loses, readmits = protection(before) - protection(after), (access(after) - access(before)) & ever_granted
    return {flag for flag, needed in (("confirm", loses), ("readmit", readmits)) if needed}


def as_file(before, after):
    """Returns the policy that results when a file states the change, because a file never lowers a mode."""
    modes = {name: group["mode"] for name, group in before["groups"].items()}
    return {**after, "groups": {name: {**group, "mode": max(group["mode"], modes.get(name, MODES[0]), key=MODES.index)}
                                for name, group in after["groups"].items()}}
