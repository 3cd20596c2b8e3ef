"""A group of four enrolled sites behind the manual's firewall, and what the key servers say about them."""
import re
import time

from network import CRASH, SETUP_S, Site, eventually, require, shell

FIREWALL = """nft 'table inet filter {
    chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname lo accept
        iifname wan0 udp dport 848 accept; iifname wan0 meta l4proto 50 accept; }
    chain output { type filter hook output priority 0; policy drop; oifname lan0 accept; udp dport 848 accept; meta l4proto 50 accept
        rt ipsec exists accept; oifname "gdoi0" accept; }; }'"""


class Ring:
    def __init__(self, servers, number, interval_s):
        self.servers, self.group = servers, f"G{number}"
        self.sites = [Site(10 * number + i) for i in range(4)]
        self.first = self.sites[0]
        self.set_group(identity=number, server_address=servers[0].address, members=[site.address for site in self.sites],
                       policy=[{"src": "192.168.0.0/16", "dst": "192.168.0.0/16"}])
        shell(f"nft 'add table ip {self.group}; add chain ip {self.group} filter {{ type filter hook forward priority 0; }}'")
        for site in self.sites:
            command = eventually(SETUP_S, lambda: servers[0].run(f"ksctl enrol command {self.group} {site.address}")).stdout
            site.run(f"{command.replace(' --start', '')}\n{FIREWALL}")
            if interval_s:
                site.run(f"echo 'report_interval_s = {interval_s};' >> /etc/quorate/gm-agent.conf")

    def set_group(self, **settings):
        eventually(SETUP_S, lambda: self.servers[0].api("/v1/policy?confirm=true", {"groups": {self.group: settings}}))

    def start(self):
        for site in self.sites:
            site.run("systemctl start gm-agent")
        eventually(SETUP_S, lambda: require(len(self.paths()) == 8 and not self.problems(), f"the sites do not start: {self.problems()}"), 2)
        self.neighbours = [site for site in self.sites if (self.first, site) in self.paths()]
        self.opposite, = set(self.sites[1:]) - set(self.neighbours)
        self.outbound = {(self.first, site) for site in self.neighbours}
        self.inbound = {(site, self.first) for site in self.neighbours}

    def stop(self):
        for site in self.sites:
            site.run("systemctl stop gm-agent")
            require(not CRASH.search(site.log()), site.log())

    def drop(self, match):
        shell(f"nft add rule ip {self.group} filter '{match}' drop")

    def repair(self):
        shell(f"nft flush chain ip {self.group} filter")

    def paths(self, server=0):
        site = {site.address: site for site in self.sites}
        listed = self.servers[server].api(f"/v1/paths?group={self.group}")["paths"]
        return {(site[path["from"]["branch"]], site[path["to"]["branch"]]): path["state"] for path in listed}

    def problems(self, server=0):
        return [problem for problem in self.servers[server].api("/v1/health")["problems"] if problem["group"] == self.group]

    def await_unverified(self, reasons, note=None):
        """Exactly these sites are unverified, with these reasons, and the group has only this note about silenced alarms."""
        def check():
            server = self.servers[0]
            rows = server.json(f"ksctl -g {self.group} branch list --unverified")["branches"]
            found = {row["address"]: row["status"]["unverified_reason"] for row in rows}
            require(found == {site.address: reason for site, reason in reasons.items()}, f"unverified: {found}")
            counts = server.api(f"/v1/health?address={self.first.address}")["paths"]
            require(counts == {"sites": 1, "verified": int(self.first not in reasons)}, f"counts: {counts}")
            status = server.run("ksctl status", check=False).stdout
            notes = re.findall(f"^note +Group {self.group}: (.*(?:accepted|switched off).*)", status, re.M)
            require([note in text for text in notes] == [True] if note else not notes, status)
            require(all(reason in server.run("ksctl branch list --unverified").stdout for reason in set(reasons.values())), "no reason is shown")
            require(re.search(r"^Paths verified at \d+ of \d+ sites" + ("; see ksctl" if reasons else ""), status, re.M), status)
        eventually(60, check, 1)

    def require_status(self, pairs=(), state=None, cause=None, detail=""):
        """On every server, exactly these paths are in that state, all others work, and the only problem is at the first site."""
        for server in range(len(self.servers)):
            problems = self.problems(server)
            found = [(problem["cause"], example["address"]) for problem in problems for example in problem["examples"]]
            require(found == ([(cause, self.first.address)] if cause else []), f"problems: {problems}")
            match = re.search(detail, problems[0]["examples"][0]["detail"] if cause else "")
            require(match, f"problems: {problems}")
            for pair, actual in self.paths(server).items():
                require(actual == (state if pair in pairs else "works"), f"{pair[0].address} to {pair[1].address} is {actual}")
        return match

    def await_status(self, limit_s, *status):
        begun = time.monotonic()
        match = eventually(limit_s, lambda: self.require_status(*status), min(limit_s / 60, 5))
        if match.string:
            print(f"     {self.group} after {time.monotonic() - begun:.0f} s: {match.string}")
        return match

    def hold_status(self, duration_s, *status):
        end = time.monotonic() + duration_s
        while time.monotonic() < end:
            self.require_status(*status)
            time.sleep(duration_s / 20)
