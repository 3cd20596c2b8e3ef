"""Finds the atomic conditions of a C file, and rewrites the file so that any one mutant can be activated at run time.

A condition is an operand of && or ||, the test of an if or ?:, or a comparison. Loop headers and assertions are left out.
"""
import collections
import hashlib
import re

TOKEN = re.compile(r'''/\*.*?\*/|//[^\n]*|^\#(?:\\\n|[^\n])*|("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|->|<<=?|>>=?|&&|\|\||[-+*/%&|^<>=!]=|\S)''',
                   re.S | re.M)
BOUNDARIES = {'<': '<=', '<=': '<', '>': '>=', '>=': '>'}
LOGICAL = {'&&', '||'}
SEPARATORS = LOGICAL | set('; , ? : = += -= *= /= %= &= |= ^= <<= >>= return else'.split())
SKIPPED = {'for', 'while', 'assert', '_Static_assert', 'sizeof'}
HEADER = '''#pragma GCC diagnostic ignored "-Wshadow"
#pragma GCC diagnostic ignored "-Wsign-compare"
#include "tests/mutation/mutation.h"
#line 1
'''

# A token, or a pair of brackets with the nodes between them.
Node = collections.namedtuple('Node', 'text start end children')
# The name has no line number, so unrelated edits do not change it. Each insertion is (offset, order, text).
Mutant = collections.namedtuple('Mutant', 'name function insertions')


def key_of(name):
    return hashlib.sha256(name.encode()).hexdigest()[:12]


def parse(source):
    stack = [[]]
    for match in TOKEN.finditer(source):
        if match[1] in (')', ']', '}'):
            children = stack.pop()
            stack[-1][-1] = stack[-1][-1]._replace(end=match.end(), children=children)
        elif match[1]:
            stack[-1].append(Node(match[1], match.start(), match.end(), []))
            if match[1] in ('(', '[', '{'):
                stack.append([])
    return stack[0]


def conditions_of_operand(nodes, is_test):
    plain = [node for node in nodes if node.text != '!']
    if len(plain) == 1 and plain[0].text == '(':
        yield from conditions(plain[0].children, is_test)
        return
    if nodes and (is_test or any(node.text in ('==', '!=', *BOUNDARIES) for node in nodes)):
        yield nodes
    for i, node in enumerate(nodes):
        if node.children and (i == 0 or nodes[i - 1].text not in SKIPPED):
            yield from conditions(node.children)


def conditions(nodes, is_test=False):
    """Yields the list of nodes of each atomic condition."""
    operand, before = [], ''
    for node in nodes:
        keyword = operand[-1].text if operand else ''
        if keyword in ('if', 'for', 'while', 'switch') or (node.text == '{' and keyword != '('):
            if keyword not in SKIPPED:
                yield from conditions(node.children, keyword == 'if')
            operand, before = [], ''
        elif node.text in SEPARATORS:
            yield from conditions_of_operand(operand, is_test or before in LOGICAL or node.text in (*LOGICAL, '?'))
            operand, before = [], node.text
        else:
            operand.append(node)
    yield from conditions_of_operand(operand, is_test or before in LOGICAL)


def wrap(start, end, layer, opening):
    """Returns the insertions that make a range the last argument of a macro. Longer ranges and higher layers go outside."""
    return [(start, (start - end, -layer), opening + '('), (end, (end - start, layer), '))')]


def mutants_of_condition(prefix, function, nodes):
    start, end = nodes[0].start, nodes[-1].end
    for layer, value in enumerate(('true', 'false'), 1):
        name = f'{prefix} => {value}'
        yield Mutant(name, function, wrap(start, end, layer, f'MUTATE("{key_of(name)}", {value}, '))
    operators = [node for node in nodes if node.text in ('==', '!=', *BOUNDARIES)]
    if len(operators) == 1 and operators[0].text in BOUNDARIES:
        moved = BOUNDARIES[operators[0].text]
        name = f'{prefix} => {moved}'
        split = [(operators[0].start, (0, 0), '), '), (operators[0].end, (0, 0), ', (')]
        yield Mutant(name, function, wrap(start, end, 0, f'MUTATE_BOUNDARY("{key_of(name)}", {moved}, ') + split)


def find(path, source):
    """Yields every mechanical mutant of a file."""
    top, seen = parse(source), collections.Counter()
    for function, parameters, body in zip(top, top[1:], top[2:]):
        if (parameters.text, body.text) != ('(', '{'):
            continue
        for nodes in conditions(body.children):
            prefix = f'{path} {function.text}: ' + ' '.join(source[nodes[0].start:nodes[-1].end].split())
            seen[prefix] += 1
            yield from mutants_of_condition(prefix + (f' #{seen[prefix]}' if seen[prefix] > 1 else ''), function.text, nodes)


def plant(name, source, condition, replacement):
    """Returns a mutant that replaces a Boolean expression, or None unless that occurs once. Both expressions are evaluated."""
    matches = list(re.finditer(r'\s+'.join(map(re.escape, condition.split())), source))
    if len(matches) != 1:
        return None
    replacement = replacement.replace('@', f'({condition})')
    return Mutant(name, '', wrap(*matches[0].span(), 3, f'MUTATE("{key_of(name)}", ({replacement}), '))


def instrument(source, mutants):
    for offset, _, text in sorted((insertion for mutant in mutants for insertion in mutant.insertions), reverse=True):
        source = source[:offset] + text + source[offset:]
    return HEADER + source
