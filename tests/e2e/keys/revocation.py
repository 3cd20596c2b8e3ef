"""The revocation matrix: every credential type, every way to withdraw it, and everything that it keeps open.

Run by revocation.sh. Each row proves that its credential works, withdraws it, and measures when new authentication,
open sessions and group traffic in each direction end. Sites 1 and 2 stay authorized and exchange traffic throughout.
"""
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

from one_way import Probes

DIR, BIN, LAB = Path(os.environ["NETLAB_DIR"]), os.environ["NETLAB_BIN"], os.environ["NETLAB"]
PROTOCOL = os.environ["QUORATE_PROTOCOL"]
PKI = DIR / "pki"
SERVERS = {1: "10.1.11.2", 2: "10.1.12.2", 3: "10.1.3.2"}
SPARE = "10.1.4.2"
SETUP_S = 60  # Patience for steps that have no documented deadline.
RESET_TIMER_S = 60  # Without confirmations, a group reset activates its key only after this time.
QUIET_S = 3  # A direction in which nothing arrives for this long has ended.
processes, failures = {}, []


# ---- the lab ----

def run(*command, check=True):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=2 * SETUP_S)
    assert done.returncode == 0 or not check, f"{command}: {done.stdout}{done.stderr}"
    return done


def inside(namespace):
    return "nsenter", f"--net=/run/netns/{LAB}-{namespace}"


def ksctl(*words, at=2, check=True):
    done = run(*inside(f"ks{at}"), f"{BIN}/ksctl", *words, check=check)
    return (done.stdout if check else done.stderr).strip()


def start(name, namespace, *command):
    with open(DIR / f"{name}.log", "a") as out:
        processes[name] = subprocess.Popen([*inside(namespace), *command], stdout=out, stderr=out)
    (DIR / f"{name}.pid").write_text(str(processes[name].pid))


def stop(name):
    if name in processes:
        processes[name].send_signal(signal.Signals["SIG" + os.environ["AGENT_STOP_SIGNAL"]] if name.startswith("gm") else signal.SIGTERM)
        processes.pop(name).wait()
        (DIR / f"{name}.pid").unlink()


def logged(pattern, *names):
    return [match for name in names for match in re.findall(pattern, (DIR / f"{name}.log").read_text())]


def wait(condition, seconds=SETUP_S):
    end = time.time() + seconds
    while not condition():
        assert time.time() < end, f"still waiting after {seconds:.0f} s"
        time.sleep(0.1)


def sleep_until(moment):
    time.sleep(max(0, moment - time.time()))


def reload(server):
    os.kill(int((DIR / f"ksd{server}.pid").read_text()), signal.SIGHUP)


def report(good, text):
    print("ok -" if good else "NOT OK -", text)
    if not good:
        failures.append(text)


class Client:
    """One TLS connection to a server's API. It never reconnects."""

    def __init__(self, server, token=None, cert=None):
        context = ssl.create_default_context(cafile=DIR / "cluster-ca.pem")
        if cert:
            context.load_cert_chain(PKI / f"{cert}.pem", PKI / f"{cert}.key")
        self.headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        self.connection = http.client.HTTPSConnection(SERVERS[server], 8443, context=context, timeout=SETUP_S)
        self.connection.connect()
        self.connection.auto_open = False

    def send(self, path, method="GET", body=None, **headers):
        self.connection.request(method, path, body and json.dumps(body), {**self.headers, **headers})
        return self.connection.getresponse()

    def is_served(self):
        try:
            response = self.send("/v1/audit?limit=1")
            response.read()
        except (OSError, http.client.HTTPException):
            return False
        assert response.status in (200, 401, 429, 503), response.status
        return response.status == 200


def api(path, method="GET", body=None, at=2, expect=200):
    response = Client(at, (DIR / "admin.token").read_text()).send(path, method, body)
    answer = json.load(response)
    assert response.status == expect, answer
    return answer


def patch(query="", **sections):
    return api(f"/v1/policy{query}", "PATCH", sections)


# ---- the PKI ----

def ca_command(ca, *words):
    run("openssl", "ca", "-batch", "-config", PKI / f"{ca}.cnf", "-cert", PKI / f"{ca}.pem", "-keyfile",
        PKI / f"{ca}.key", *words)


def issue(name, ca, extension, lifetime_s=400 * 86400):
    """Returns the time of expiry. Without a CA the certificate is self-signed."""
    request = ["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
               f"/CN={name}", "-keyout", PKI / f"{name}.key"]
    expiry = int(time.time()) + lifetime_s
    if ca is None:
        run(*request, "-x509", "-days", 400, "-out", PKI / f"{name}.pem")
    else:
        run(*request, "-addext", extension, "-out", PKI / f"{name}.csr")
        ca_command(ca, "-notext", "-in", PKI / f"{name}.csr", "-out", PKI / f"{name}.pem", "-startdate",
                   "20200101000000Z", "-enddate", time.strftime("%Y%m%d%H%M%SZ", time.gmtime(expiry)))
    return expiry


def make_ca(name, parent=None):
    issue(name, parent, "basicConstraints=critical,CA:TRUE")
    (PKI / f"{name}.index").write_text("")
    (PKI / f"{name}.number").write_text("01\n")
    (PKI / f"{name}.cnf").write_text(
        f"[ca]\ndefault_ca=c\n[c]\ndatabase={PKI}/{name}.index\ncrlnumber={PKI}/{name}.number\nrand_serial=yes\n"
        f"serial={PKI}/{name}.serial\nnew_certs_dir={PKI}\ndefault_md=sha256\ndefault_crl_days=7\nunique_subject=no\n"
        "copy_extensions=copy\npolicy=p\nx509_extensions=x\n[p]\ncommonName=supplied\n[x]\nsubjectKeyIdentifier=hash\n")
    publish(name)


def publish(ca, revoked=None, others=0):
    if revoked:
        ca_command(ca, "-revoke", PKI / f"{revoked}.pem")
    with open(PKI / f"{ca}.index", "a") as index:
        index.writelines(f"R\t400101000000Z\t240101000000Z,superseded\t4A{i:036X}\tunknown\t/CN={i}\n"
                         for i in range(others))
    ca_command(ca, "-gencrl", "-out", PKI / f"{ca}.crl")


def pem(*files):
    return "".join((PKI / name).read_text() for name in files)


def make_pki():
    PKI.mkdir()
    for name in "root", "partner", "users":
        make_ca(name)
    for name in "issuing", "regional":
        make_ca(name, "root")
    for number, address in {**SERVERS, 4: SPARE}.items():
        issue(f"ks{number}", "root", f"subjectAltName=IP:{address}")
    (PKI / "company.pem").write_text(pem("root.pem", "issuing.pem"))
    (PKI / "client-ca.pem").write_text(pem("users.pem"))
    (PKI / "first.crl").write_text(pem("root.crl", "issuing.crl"))


# ---- credentials: each has accepted() for new authentication and in_session() for what is already open ----

class Member:
    def __init__(self, site, kind):
        self.site, self.name, self.address = site, f"gm{site}", f"10.1.{12 + site}.2"
        self.conf = DIR / f"{self.name}.conf"
        if kind == "psk":
            (DIR / f"{self.name}.psk").write_text(self.replace_secret())
            self.configure("psk_file", f'psk_file = "{DIR}/{self.name}.psk";')
        elif kind == "enrolled":
            self.conf = DIR / self.name / "gm-agent.conf"
            assert enrol(site, self.conf, ksctl("enrol", "token", "G1", self.address))
            self.configure("status_socket", f'status_socket = "{DIR}/{self.name}.sock";')
        elif kind != "shared":
            self.certify(kind)
            self.configure("psk_file", f'certificate = "{PKI}/{self.name}.pem"; '
                           f'private_key = "{PKI}/{self.name}.key"; trust_anchors = "{PKI}/root.pem";')
        self.protocol = "gikev2" if PROTOCOL == "gikev2" or (PROTOCOL == "mixed" and site % 2 == 0) else "gdoi"
        if self.protocol == "gikev2":
            self.conf.write_text(self.conf.read_text() + 'protocol = "gikev2";\n')
        self.restart()
        assert bool(logged("IKEV2_SA_UP", self.name)) == (self.protocol == "gikev2")

    def configure(self, key, line):
        self.conf.write_text(re.sub(f"(?m)^{key}.*", line, self.conf.read_text()))

    def certify(self, ca, **options):
        expiry = issue(self.name, ca, f"subjectAltName=IP:{self.address}", **options)
        (PKI / f"{self.name}.pem").write_text(pem(f"{self.name}.pem", f"{ca}.pem"))
        return expiry

    def restart(self):
        stop(self.name)
        (DIR / f"{self.name}.log").touch()
        before = self.registrations()
        start(self.name, self.name, f"{BIN}/gm-agent", "-c", self.conf)
        wait(lambda: self.registrations() > before)

    def registrations(self):
        return len(logged("GM_REGS_COMPL", self.name))

    def flows(self):
        return {"it reads traffic": (1, self.site), "its traffic is accepted": (self.site, 1)}

    def isolate(self, action):
        """Keeps key management traffic from the router. A stolen one would ignore the order to delete its keys."""
        run(*inside("wan"), "ip", "rule", action, "to", self.address, "ipproto", "udp", "dport", 848, "blackhole")

    def in_session(self):
        """A server sends rekeys to the members that it lists."""
        return [api(f"/v1/members?q={self.address}", at=server)["found"] > 0 for server in SERVERS]

    def replace_secret(self):
        secret = os.urandom(24).hex()
        patch(psk={self.address: {"secret": secret}})
        return secret

    def delete_psk(self):
        patch("?readmit=true", psk={self.address: None})  # The key for 10.1.0.0/16 still covers the address.

    def rotate_psk(self):
        self.replace_secret()

    def enrol_again(self):
        assert enrol(self.site, DIR / "successor/gm-agent.conf", ksctl("enrol", "token", "G1", self.address))

    def revoke_enrolment(self):
        assert re.search(f"{self.address} +G1 +enrolled +used", ksctl("enrol", "list"))
        ksctl("enrol", "revoke", self.address)
        assert self.address not in ksctl("enrol", "list")

    def bar(self):
        ksctl("members", "remove", "G1", self.address)

    def unlist(self):
        listed = api("/v1/policy")["groups"][0]["members"]
        patch(groups={"G1": {"members": [entry for entry in listed if entry.split("/")[0] != self.address]}})

    def expire(self):
        expiry = self.certify("root", lifetime_s=10)
        self.restart()
        # The server counts its members at most every ten seconds.
        wait(lambda: f'member_certificate_expiry_timestamp_seconds{{group="G1"}} {expiry}' in metrics_after(expiry + 1))

    def revoke_at_root(self):
        reload_policy(lambda: publish("root", self.name))

    def revoke_issuer(self):
        reload_policy(lambda: publish("root", "regional"))

    def revoke_at_intermediate(self):
        reload_policy(lambda: publish("issuing", self.name, others=99999))

    def remove_anchor(self):
        patch(trust_anchors={"partner": None})


def metrics_after(moment):
    sleep_until(moment)
    return Client(2, (DIR / "admin.token").read_text()).send("/metrics").read().decode()


def reload_policy(edit=lambda: None):
    before = len(logged("POLICY_CHANGED", "ksd1"))
    edit()
    reload(1)
    wait(lambda: len(logged("POLICY_CHANGED", "ksd1")) > before)


def enrol(site, conf, token):
    conf.parent.mkdir(exist_ok=True)
    refusals = len(logged("ENROL_REFUSED", "ksd2"))
    done = run(*inside(f"gm{site}"), f"{BIN}/gm-agent", "-c", conf, "enrol", "--server", SERVERS[2], "--token", token,
               check=False)
    assert done.returncode == 0 or len(logged("ENROL_REFUSED", "ksd2")) > refusals, done.stderr
    return done.returncode == 0


class EnrolmentToken:
    """A one-time token cannot be tried in advance. The row that uses one shows that such tokens work."""

    def __init__(self, name, _):
        self.name, self.site = name, site_count()
        self.address = f"10.1.{12 + self.site}.2"
        self.token = ksctl("enrol", "token", "G1", self.address)
        assert re.search(f"{self.address} +G1 +none +unused", ksctl("enrol", "list"))

    def accepted(self):
        return [enrol(self.site, DIR / f"{self.name}-{time.time()}/gm-agent.conf", self.token)]

    def use(self):
        assert all(self.accepted())

    def replace(self):
        ksctl("enrol", "token", "G1", self.address)

    def revoke(self):
        ksctl("enrol", "revoke", self.address)


class User:
    """An API user with a keep-alive connection and an event stream to every server."""

    def __init__(self, name, kind):
        self.name, self.servers = name, [3] if "partitioned" in kind else list(SERVERS)
        token = ksctl("token", "create", name, "--role", "auditor", "--expires", "1m" if "brief" in kind else "1d")
        self.expiry = time.time() + 60
        self.credential = {"cert": name} if "certificate" in kind else {"token": token}
        if "certificate" in kind:
            issue(name, "users", "extendedKeyUsage=clientAuth")

    def connect(self):
        wait(lambda: all(self.accepted()))
        self.connections = [Client(server, **self.credential) for server in self.servers]
        self.streams = []
        for server in self.servers:
            stream = Client(server, **self.credential).send("/v1/events", Accept="text/event-stream")
            assert stream.status == 200
            self.streams.append(threading.Thread(target=self.drain, args=[stream], daemon=True))
            self.streams[-1].start()
        assert all(self.in_session())

    @staticmethod
    def drain(stream):
        try:
            stream.read()
        except (ConnectionError, http.client.IncompleteRead):
            pass

    def accepted(self):
        return [Client(server, **self.credential).is_served() for server in self.servers]

    def in_session(self):
        return [c.is_served() for c in self.connections] + [stream.is_alive() for stream in self.streams]

    def revoke(self):
        self.connect()
        ksctl("token", "revoke", self.name)

    def revoke_in_partition(self):
        self.connect()
        partition("add")
        ksctl("token", "revoke", self.name)
        assert self.name in ksctl("token", "list", at=3), "the revocation crossed the partition"

    def expire(self):
        sleep_until(self.expiry - 15)
        self.connect()
        sleep_until(self.expiry)

    def expire_certificate(self):
        self.expiry = issue(self.name, "users", "extendedKeyUsage=clientAuth", lifetime_s=10)
        self.expire()

    def replace_ca(self):
        self.connect()
        (PKI / "client-ca.pem").write_text(pem("partner.pem"))
        for server in SERVERS:
            reload(server)


def partition(action):
    """Stops forwarding to and from server 3. This test runs on the WAN router and still reaches it."""
    for peer in SERVERS[1], SERVERS[2]:
        run(*inside("wan"), "ip", "rule", action, "from", peer, "to", SERVERS[3], "blackhole")
        run(*inside("wan"), "ip", "rule", action, "from", SERVERS[3], "to", peer, "blackhole")


def start_spare(*options):
    stop("ksd4")
    start("ksd4", "ks4", f"{BIN}/ksd", "-c", DIR / "ksd4.conf", *options)


def spare_at(server):
    return next((node for node in api("/v1/cluster", at=server)["nodes"] if node["address"] == SPARE), {})


def spare_links():
    return run(*inside("ks4"), "ss", "-Htn", "state", "established", "not dst 127.0.0.1").stdout.splitlines()


def join_spare(token, name):
    """Starts a fourth server with a new data directory. Returns whether it was admitted."""
    conf = DIR / "ksd4.conf"
    conf.write_text(re.sub('data_dir = "[^"]*"', f'data_dir = "{DIR}/{name}.data"', conf.read_text()))
    outcome = "JOIN_GRANTED|JOIN_REFUSED.*"
    before = len(logged(outcome, "ksd1"))
    start_spare("--join", token)
    wait(lambda: len(logged(outcome, "ksd1")) > before)
    if logged(outcome, "ksd1")[before] != "JOIN_GRANTED":
        print("#", logged(outcome, "ksd1")[before])
        return False
    wait(lambda: api("/v1/cluster")["voters"] == 4 and all(spare_at(n).get("connected") for n in SERVERS))
    return True


def remove_spare():
    """Retries during an election, which restarting one of four voters can cause on a loaded machine."""
    node = spare_at(1)["node_id"]
    wait(lambda: "No quorum" not in ksctl("cluster", "remove", node, at=1, check=False))


class JoinToken:
    def __init__(self, name, _):
        self.name, self.token = name, ksctl("cluster", "token", at=1)

    def accepted(self):
        return [join_spare(self.token, self.name)]

    def use(self):
        assert join_spare(self.token, f"{self.name}-first")

    def remove_server(self):
        remove_spare()


class Node:
    """A fourth server, and a copy of its data directory from before the withdrawal."""

    def __init__(self, name, _):
        if spare_at(1):
            remove_spare()
        wait(lambda: api("/v1/cluster", at=1)["voters"] == 3)
        assert join_spare(ksctl("cluster", "token", at=1), name)
        wait(self.fingerprint)
        self.data, self.copy = DIR / f"{name}.data", DIR / f"{name}.copy"
        stop("ksd4")
        run("cp", "-a", self.data, self.copy)
        start_spare()
        wait(lambda: len(spare_links()) >= 3 and all(spare_at(n)["connected"] for n in SERVERS))

    @staticmethod
    def fingerprint():
        return next(cert["fingerprint"] for cert in api("/v1/cluster/certs")["certs"] if cert["address"] == SPARE)

    def in_session(self):
        return spare_links()

    def accepted(self):
        stop("ksd4")
        run("rm", "-r", self.data)
        self.copy.rename(self.data)
        logs = [f"ksd{n}" for n in SERVERS]
        refusal, link = f"PEER_REFUSED.*{SPARE}|KS_REMOVED", f"PEER_CONNECTED.*{SPARE}"
        refusals, links = len(logged(refusal, "ksd4", *logs)), len(logged(link, *logs))
        start_spare()
        wait(lambda: len(logged(refusal, "ksd4", *logs)) > refusals or len(logged(link, *logs)) > links)
        stop("ksd4")
        return [len(logged(link, *logs)) > links]

    def renew(self):
        before = self.fingerprint()
        ksctl("cluster", "certs", "renew", spare_at(1)["node_id"])
        wait(lambda: self.fingerprint() != before)

    def remove(self):
        remove_spare()


# ---- the matrix ----

class Row:
    def __init__(self, credential, withdrawal, auth_s, session_s, traffic_s, withdraw, kind=None):
        self.title = f"{credential}, {withdrawal}"
        self.auth_s, self.session_s, self.traffic_s = auth_s, session_s, traffic_s
        self.cells = [credential, withdrawal, *(f"{s} s" if s else "-" for s in (auth_s, session_s, traffic_s))]
        self.withdraw, self.kind, self.needs_clear = withdraw, kind, "`clear members`" in withdrawal
        self.holder_type = globals()[withdraw.__qualname__.split(".")[0]]

    def begin(self):
        self.withdraw(self.holder)
        self.since = time.time()
        if self.session_s:
            self.check_sessions()

    def check_sessions(self):
        while True:
            elapsed = time.time() - self.since
            still_open = any(self.holder.in_session())
            if not still_open or elapsed > self.session_s:
                break
            time.sleep(0.5)
        report(not still_open, f"{self.title}: sessions end within {self.session_s} s ({elapsed:.1f} s)")

    def check_authentication(self):
        sleep_until(self.since + self.auth_s)
        report(not any(self.holder.accepted()), f"{self.title}: authentication fails after {self.auth_s} s")

    def count_registrations_later(self):
        def count():
            self.registrations = self.holder.registrations()
        threading.Timer(max(0, self.since + self.auth_s - time.time()), count).start()

    def check_traffic(self, probes, deadline_s):
        for direction, flow in self.holder.flows().items():
            wait(lambda: not self.since + deadline_s >= probes.last_arrival(*flow) > time.time() - QUIET_S, 300)
            elapsed = probes.last_arrival(*flow) - self.since
            report(elapsed <= deadline_s, f"{self.title}: {direction} for at most {deadline_s} s ({elapsed:.0f} s)")


# Deadlines in seconds for new authentication, open sessions and group traffic.
MATRIX = [Row(*row) for row in [
    ("Branch certificate", "expiry and `clear members`", 2, None, 120, Member.expire, "root"),
    ("Branch certificate", "the anchor's CRL", 2, 3, 120, Member.revoke_at_root, "root"),
    ("Branch certificate", "revocation of that CA", 2, 3, 120, Member.revoke_issuer, "regional"),
    ("Branch certificate", "removal of the anchor", 2, 3, 120, Member.remove_anchor, "partner"),
    ("Branch certificate", "a bar", 2, 3, 120, Member.bar, "root"),
    ("Branch certificate", "deletion from `members`", 2, 3, 120, Member.unlist, "issuing"),
    ("Branch certificate", "an intermediate CA's CRL", 2, 3, 120, Member.revoke_at_intermediate, "issuing"),
    ("PSK in the policy", "deletion from `psk`", 2, 3, 120, Member.delete_psk, "psk"),
    ("PSK in the policy", "a new secret and `clear members`", 2, None, 120, Member.rotate_psk, "psk"),
    ("PSK in the policy", "a bar", 2, 3, 120, Member.bar, "psk"),
    ("PSK in the policy", "deletion from `members`", 2, 3, 120, Member.unlist, "psk"),
    ("Enrolled key", "`enrol revoke`", 2, 3, 120, Member.revoke_enrolment, "enrolled"),
    ("Enrolled key", "a new enrolment and `clear members`", 2, None, 120, Member.enrol_again, "enrolled"),
    ("Enrolled key", "a bar", 2, 3, 120, Member.bar, "enrolled"),
    ("Enrolled key", "deletion from `members`", 2, 3, 120, Member.unlist, "enrolled"),
    ("Enrolment token", "`enrol revoke`", 2, None, None, EnrolmentToken.revoke),
    ("Enrolment token", "a new token for that address", 2, None, None, EnrolmentToken.replace),
    ("Enrolment token", "its use", 2, None, None, EnrolmentToken.use),
    ("Join token", "its use", 2, None, None, JoinToken.use),
    ("Join token", "removal of any server", 2, None, None, JoinToken.remove_server),
    ("Node certificate", "renewal", 2, None, None, Node.renew),
    ("Node certificate", "removal of its server", 2, 3, None, Node.remove),
    ("API token", "revocation", 2, 3, None, User.revoke, "token"),
    ("API token", "expiry", 2, 3, None, User.expire, "brief token"),
    ("API token", "revocation while the server is partitioned", 40, 40, None, User.revoke_in_partition, "partitioned"),
    ("Client certificate", "revocation of its token", 2, 3, None, User.revoke, "certificate"),
    ("Client certificate", "expiry of its token", 2, 3, None, User.expire, "brief certificate"),
    ("Client certificate", "expiry", 2, 3, None, User.expire_certificate, "certificate"),
    ("Client certificate", "a reload with another client CA", 2, 3, None, User.replace_ca, "certificate"),
]]
MEMBER_ROWS = [row for row in MATRIX if row.holder_type is Member]


def site_count():
    return 2 + len(MEMBER_ROWS) + 1  # The last site is for enrolment tokens.


def check_document():
    text = (Path(__file__).resolve().parents[3] / "docs/security/model.md").read_text()
    table = text[text.index("| Credential | Withdrawal |"):].split("\n\n")[0].splitlines()[2:]
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in table]
    cases = {(credential, withdrawal, *deadlines) for credential, withdrawals, *deadlines in rows
             for withdrawal in re.split(", or |, ", withdrawals[0].lower() + withdrawals[1:])}
    for case in sorted(cases ^ {tuple(row.cells) for row in MATRIX}):
        report(False, f"only in the {'document' if case in cases else 'test'}: {' | '.join(case)}")


def set_up():
    (DIR / "admin.token").write_text(ksctl("token", "create", "admin", "--role", "crypto-officer"))
    (DIR / "cluster-ca.pem").write_text(ksctl("cluster", "authority"))
    wait(lambda: all(logged("API_TLS", f"ksd{server}") for server in SERVERS))
    with open(DIR / "ksd1.conf", "a") as conf:
        conf.write(f'trust_anchors = ( "{PKI}/partner.pem", {{ file = "{PKI}/company.pem"; '
                   f'crl_file = [ "{PKI}/root.crl", "{PKI}/issuing.crl" ]; }} );\n')
    reload_policy()
    wait(lambda: api("/v1/policy")["trust_anchors"])
    patch(groups={"G1": {"members": [f"10.1.{13 + i}.2" for i in range(site_count())]}})
    Member(1, "shared")
    Member(2, "issuing")
    for site, row in enumerate(MEMBER_ROWS, 3):
        row.holder = Member(site, row.kind)
        if row.holder.protocol == "gikev2":
            row.title += " (G-IKEv2)"
    first = api("/v1/enrolments?limit=3")
    rest = api(f"/v1/enrolments?cursor={first['next']}")
    report([entry["member"] for entry in first["enrolments"] + rest["enrolments"]] ==
           [row.holder.address for row in MEMBER_ROWS if row.kind == "enrolled"], "enrolments are listed in pages")


def run_row(row):
    try:
        row.holder = row.holder_type(f"row{MATRIX.index(row)}", row.kind)
        row.begin()
        row.check_authentication()
    except Exception:
        failures.append(row.title)
        raise
    if row.withdraw is User.revoke_in_partition:
        partition("del")
        wait(lambda: row.holder.name not in ksctl("token", "list", at=3))


def check_members_stay_out():
    """Each agent has been free to retry under its old IKE SA. Now it negotiates a new one."""
    def attempts(member):
        """An agent with a wrong PSK only times out, so the servers' warnings count too."""
        return len(logged("GM_REGISTRATION_FAILED|GM_REGS_COMPL", member.name) +
                   logged(f"-[1-4]-IKMP.*{member.address}", "ksd1", "ksd2", "ksd3"))

    before = [attempts(row.holder) for row in MEMBER_ROWS]
    for row in MEMBER_ROWS:
        run(f"{BIN}/gm-agent", "-c", row.holder.conf, "clear", "crypto", "gdoi")
    for row, count in zip(MEMBER_ROWS, before):
        wait(lambda: attempts(row.holder) > count)
        report(row.holder.registrations() == row.registrations, f"{row.title}: never registers again")


def check_crl_updates():
    old = {"trust_anchors": {"company": {"crl": pem("first.crl", "issuing.pem")}}}
    for query in "?dry_run=true", "":
        reply = api(f"/v1/policy{query}", "PATCH", old)
        report(reply["count"] == 0 and "older than the committed" in str(reply["findings"]), f"PATCH{query} ignores an older CRL")
    publish("issuing")
    (DIR / "crl.conf").write_text(
        f'revision = {api("/v1/policy")["revision"]}; trust_anchors = ( {{ file = "{PKI}/company.pem"; '
        f'crl_file = [ "{PKI}/root.crl", "{PKI}/issuing.crl" ]; }} );')
    ksctl("policy", "apply", DIR / "crl.conf")
    report("CN=issuing: 100000 revoked, number (hex) 03" in ksctl("show", "crypto", "pki", "trustpoints"),
           "ksctl uploads a CRL with 100,000 entries")


def await_traffic(probes, row):
    wait(lambda: all(probes.last_arrival(*flow) > time.time() - 1 for flow in row.holder.flows().values()) and
         all(row.holder.in_session()))


def evict(probes, serial):
    """All remaining members can confirm the new keys, so no step may wait for its timer."""
    rows = [row for row in MEMBER_ROWS if not row.needs_clear]
    for row in rows:
        await_traffic(probes, row)
        row.begin()
        row.count_registrations_later()
        if serial:
            row.check_traffic(probes, RESET_TIMER_S - 10)
    for row in rows:
        row.check_traffic(probes, RESET_TIMER_S - 10)


def renew_key(member):
    """The new enrolment resets the group without a command. For the next 13 minutes, only "clear members" does so."""
    renewed = DIR / "renewed/gm-agent.conf"
    since = time.time()
    assert enrol(member.site, renewed, ksctl("enrol", "token", "G1", member.address))
    Path(f"{member.conf}.psk").write_text(Path(f"{renewed}.psk").read_text())
    member.restart()
    wait(lambda: logged("KS_GROUP_RESET.*replaced or expired", "ksd2") and
         all(eviction["state"] == "done" for eviction in api("/v1/evictions")["evictions"]), 120)
    report(time.time() - since <= 120, "a new enrolment replaces the group's keys within 120 s")


def clear(probes, rows):
    """These members may stay listed without ever confirming, in which case the timers pace the reset."""
    for row in rows:
        await_traffic(probes, row)
        row.withdraw(row.holder)
    ksctl("clear", "members", "G1")
    for row in rows:
        row.since = time.time()
        row.count_registrations_later()
        threading.Timer(RESET_TIMER_S / 3, row.holder.isolate, ["add"]).start()


def run_matrix(serial):
    set_up()
    probes = Probes([(1, 2), (2, 1), *(flow for row in MEMBER_ROWS for flow in row.holder.flows().values())], 0.25)
    wait(lambda: probes.last_arrival(1, 2) and probes.last_arrival(2, 1))
    start_time = time.time()
    slow = [row for row in MATRIX if row.withdraw is User.expire]
    threads = [threading.Thread(target=run_row, args=[row], daemon=True) for row in slow]
    for thread in threads:
        thread.start()
    evict(probes, serial)
    cleared = [row for row in MEMBER_ROWS if row.needs_clear]
    renew_key(next(row.holder for row in cleared if row.kind == "enrolled"))
    clear(probes, cleared)
    check_crl_updates()
    for row in MATRIX:
        if row.holder_type is User:
            for thread in threads:
                thread.join()
        if row not in MEMBER_ROWS + slow:
            run_row(row)
    for row in MEMBER_ROWS:  # This also shows that no earlier row has regained access.
        row.check_traffic(probes, row.traffic_s)
    for row in cleared:
        sleep_until(row.since + RESET_TIMER_S / 2)
        row.holder.isolate("del")
    check_members_stay_out()
    for flow in (1, 2), (2, 1):
        lost, sent = probes.lost(*flow, start_time)
        report(lost == 0 and sent >= 200, f"authorized site {flow[0]} lost no packet to site {flow[1]} ({lost} of {sent})")


def main():
    os.umask(0o077)
    try:
        {"document": check_document, "pki": make_pki, "sites": lambda: print(site_count()),
         "run": lambda: run_matrix("--serial" in sys.argv)}[sys.argv[1]]()
    finally:
        for name in reversed(list(processes)):
            stop(name)
    return bool(failures)


sys.exit(main())
