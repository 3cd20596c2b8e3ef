#!/usr/bin/env python3
"""panels.py DASHBOARD METRICS... - a file for 'promtool test rules': each query of the dashboard has data of what these key servers said at
/metrics (a file each), and those panels that name each server still do when the last one is gone. Metrics and labels that are not there are
found without promtool."""
import json
import re
import sys

dashboard, *files = sys.argv[1:]
queries = [(panel["title"], target["expr"].replace("$__rate_interval", "4m"), target.get("legendFormat", ""))
           for panel in json.load(open(dashboard, encoding="utf-8"))["panels"] for target in panel["targets"]]


def series(number, path):
    mine = 'job="quorate",instance="ks%d"' % number
    out = [("up{%s}" % mine, "1")]
    for line in open(path, encoding="utf-8"):
        if not line.startswith("#"):
            name, labels, value = re.fullmatch(r"(\w+)(?:{(.*)})? (\S+)\n", line).groups()
            out.append(("%s{%s}" % (name, ",".join(filter(None, [mine, labels]))), value))
    return out


def case(name, given, wanted):
    return {"name": name, "interval": "1m", "input_series": [{"series": s, "values": "%sx9" % value} for s, value in given],
            "promql_expr_test": [{"expr": expr, "eval_time": "8m", "exp_samples": [{"labels": "{}", "value": value}]} for expr, value in wanted]}


def lacking(flat):
    labels = {}
    for one, _ in flat:
        labels.setdefault(one.split("{")[0], set()).update(re.findall(r'(\w+)="', one))
    for title, expr, legend in queries:
        wanted = set(re.findall(r"{{(\w+)}}", legend) + re.findall(r"by \((\w+)\)", expr))
        for name in re.findall(r"quorate_\w+", expr):
            if not wanted <= labels.get(name, set()):
                yield "%s: no %s with %s" % (title, name, " ".join(wanted))
            elif name not in labels:
                yield "%s: no %s" % (title, name)


all_of_them = [series(i + 1, path) for i, path in enumerate(files)]
flat = [one for server in all_of_them for one in server]
if found := list(lacking(flat)):
    sys.exit("\n".join(found))
legends = [(expr, label) for _, expr, legend in queries for label in re.findall(r"{{(\w+)}}", legend)]
gone = [one for server in all_of_them[:-1] for one in server] + [(all_of_them[-1][0][0], "0")]
named = [expr for title, expr, _ in queries if title in ("Ready", "Role")]
print(json.dumps({"rule_files": [], "evaluation_interval": "1m", "tests": [
    case("each panel has data", flat, [("count(%s) > bool 0" % expr, 1) for _, expr, _ in queries]),
    case("its legend names labels that are there", flat,
         [("count((%s) unless on(%s) vector(0)) > bool 0" % (expr, label), 1) for expr, label in legends]),
    case("a server that is gone is not left out", gone, [("count(%s)" % expr, len(files)) for expr in named]),
]}, indent=1))
