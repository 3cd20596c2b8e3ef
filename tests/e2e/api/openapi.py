"""openapi.py ROOT URL - asks for every path of the API through a proxy that holds requests and answers against the description, and says of each
whether that found fault. Changes are real ones, in an order that leaves the cluster whole."""
import json
import sys
import urllib.error
import urllib.request

root, url = sys.argv[1:3]
VIOLATION = "https://stoplight.io/prism/errors#"
asked = set()


def ask(method, path, body=None, headers=None):
    request = urllib.request.Request(url + path, method=method, data=json.dumps(body).encode() if body is not None else None,
                                     headers={**({"Content-Type": "application/json"} if body is not None else {}), **(headers or {})})
    try:
        with urllib.request.urlopen(request, timeout=20) as answer:
            return answer.status, answer.headers, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()


def check(method, path, body=None, status=(200, 202), headers=None):
    code, received, raw = ask(method, path, body, headers)
    text = raw.decode("utf-8", "replace")
    fine = code in status and VIOLATION not in text
    words = " ".join(text.split())[:600]
    print("ok - %s %s" % (method, path) if fine else "NOT OK - %s %s: %d %s" % (method, path, code, words))
    asked.add((method, path.split("?")[0]))
    return json.loads(text) if fine and text.startswith("{") and "ndjson" not in received.get_content_type() else {}


def main():
    with open(root + "/docs/openapi.json", encoding="utf-8") as file:
        document = json.load(file)
    _, _, raw = ask("GET", "/livez")
    print("ok - a wrong description is noticed" if VIOLATION in raw.decode() else "NOT OK - a wrong description is noticed: " + raw.decode())
    asked.add(("GET", "/livez"))
    nodes = check("GET", "/v1/cluster").get("nodes", [])
    other = next((n["node_id"] for n in nodes if not n["self"]), "none")
    g1 = "/v1/groups/G1"
    path_check = check("POST", "/v1/paths/checks", {"from": "10.1.13.2", "to": "192.168.14.10"})
    check("GET", "/v1/paths/checks/%s" % path_check.get("id"))
    asked.add(("GET", "/v1/paths/checks/{check}"))
    check("POST", "/v1/paths/accept", {"from": "10.1.13.2", "to": "any"}, status=(409,))
    rekey = check("POST", g1 + "/rekey", {"replace": False}, headers={"Idempotency-Key": "8e03978e"})
    again = check("POST", g1 + "/rekey", {"replace": False}, headers={"Idempotency-Key": "8e03978e"})
    print("ok - sent again, it has the same answer" if rekey and rekey == again else
          "NOT OK - sent again, it has the same answer: %s %s" % (rekey, again))
    check("GET", "/v1/operations/%s" % rekey.get("operation"))
    asked.add(("GET", "/v1/operations/2"))
    check("GET", "/v1/audit/holders?group=G1")
    check("POST", "/v1/audit/retention", {"days": 730, "max_mib": 128})
    check("GET", g1 + "/push")
    check("POST", g1 + "/members/10.1.14.2/remove", {"by": "a test"})
    check("GET", g1 + "/barred")
    check("POST", g1 + "/members/10.1.14.2/admit")
    check("POST", g1 + "/clear", {})
    check("POST", "/v1/cluster/tokens", {})
    check("POST", "/v1/cluster/hash")
    check("POST", "/v1/cluster/nodes/%s/priority" % other, {"priority": 70})
    check("POST", "/v1/cluster/nodes/%s/renew" % other)
    check("POST", "/v1/cluster/authority/rotate")
    check("POST", g1 + "/enrolments", {"member": "10.1.13.9"})
    check("GET", "/v1/enrolments")
    check("POST", "/v1/enrolments/10.1.13.9/revoke")
    check("POST", "/v1/debug", {"command": "debug crypto gdoi ks rekey event"})
    check("POST", "/v1/tokens", {"name": "ada", "role": "viewer"})
    check("GET", "/v1/tokens")
    check("POST", "/v1/tokens/ada/revoke")
    check("PATCH", "/v1/policy/groups/G1?dry_run=true", {"tek": {"lifetime_s": 5400}})
    check("PATCH", "/v1/policy/groups/G1?author=ada", {"tek": {"lifetime_s": 5400}})
    check("PATCH", "/v1/policy?dry_run=true", {"groups": {"G1": {"tek": {"lifetime_s": 3600}}}})
    policy = check("GET", "/v1/policy")
    check("PUT", "/v1/policy?dry_run=true", policy)
    check("POST", "/v1/policy/undo?dry_run=true", {"revision": policy.get("revision", 2)})
    check("POST", "/v1/policy/rollback", {"revision": policy.get("revision", 2) - 1})
    check("POST", "/v1/branches", {"branches": [{"identity": "10.1.13.2", "credential": "psk", "groups": ["G1"], "labels": {"a": "b"}}]})
    for path in "/v1/policy/groups/G1", "/v1/policy/groups/G1/acl", "/v1/branches/10.1.13.2":
        check("PUT", path, check("GET", path))
        check("DELETE", path + "?dry_run=true", status=(422,) if path.endswith("G1") else (200,))
    check("POST", g1 + "/upstream/probe", {"server": "10.1.13.2", "wait_s": 1}, status=(502,))  # A member does not answer.
    for path, operations in document["paths"].items():
        if "get" in operations:
            known = {"{g}": "G1", "{identity}": "10.1.13.2", "{n}": "2"}
            for name, value in known.items():
                path = path.replace(name, value)
            if ("GET", path) not in asked:
                check("GET", path)
    check("GET", "/v1/branches/10.1.13.2/explain")
    check("DELETE", "/v1/branches/10.1.13.2")
    check("GET", "/v1/removed-branches")
    check("POST", g1 + "/enrolments", {"member": "10.1.13.2"})
    check("POST", "/v1/reload")
    # Wrong ones: each is a problem as described.
    check("GET", "/v1/groups/G9", status=(404,))
    check("GET", "/v1/members?limit=0", status=(400,))
    check("POST", "/v1/cluster/init", status=(409,))
    check("PATCH", "/v1/policy/groups/G1", {"tek": {"sid_bits": 7}}, status=(422,))
    check("PATCH", "/v1/policy/groups/G1", {"tek": {"lifetime_s": 7000}}, status=(409,), headers={"If-Match": '"1"'})
    check("POST", g1 + "/upstream/lead", {"left": 0}, status=(409,))


main()
