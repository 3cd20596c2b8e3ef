"""Each "show" command of a running key server and of a running member is read as programs for routers do, and its values are those of the JSON.

  shows_live.py KSCTL GM_AGENT CONF    in the network of the key server
"""
import json
import subprocess
import sys
import urllib.request

from router_shows import READERS
from shows_reader import Wrong

API = 'http://127.0.0.1:8480'
LATE_S = 5  # between a text and the JSON
wrong = []


def run(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


def get(path):
    with urllib.request.urlopen(API + path) as answer:
        return json.load(answer)


def same(what, text, value):
    if str(text) != str(value):
        wrong.append(f'{what}: {text} in the text, {value} in the JSON')


def near(what, text, value):
    """A time that runs down."""
    if not -1 <= int(text) - int(value) <= LATE_S:
        wrong.append(f'{what}: {text} in the text, then {value} in the JSON')


def grown(what, text, value):
    """A counter that goes on."""
    if int(text) > int(value):
        wrong.append(f'{what}: {text} in the text, then {value} in the JSON')


def version(value):
    return value or '0.0.0'


class Server:
    def __init__(self, ksctl):
        self.ksctl = ksctl

    def show(self, reader, words):
        try:
            return READERS[reader].read(run(self.ksctl, *f'show {words}'.split()))
        except (Wrong, subprocess.CalledProcessError) as error:
            wrong.append(f'{reader}: {error}')
            return None

    def members(self):
        shown = self.show('ks-members', 'crypto gdoi ks members')
        nodes = {node['node_id']: node for node in get('/v1/cluster')['nodes']}
        for group in shown['groups'] if shown else []:
            told = get(f'/v1/groups/{group["name"]}')
            members = {one['identity']: one for one in get(f'/v1/groups/{group["name"]}/members')['members']}
            same('members', len(group['members']), len(members))
            for one in group['members']:
                value = members[one['id']]
                same('Key Server ID', one['server'], nodes[value['key_server']]['address'])
                same('GM Version', one['version'], version(value['version']))
                same('Group ID', one['group_id'], told['identity'])
                same('Rekeys sent', one['sent'], value['rekeys_sent'])
                same('Rekey Acks Rcvd', one['acks'], value['acks'])
                same('Rekey Acks missed', one['missed'], value['missed'])
                same('Rekeys retries', one['retries'], value['retries'])
                same('Sent seq num', one['sent_seq'].split(), [str(seq) for seq in value['sent_seq']])
                same('Rcvd seq num', one['acked_seq'].split(), [str(seq) for seq in value['acked_seq']])

    def policy(self):
        shown = self.show('ks-policy', 'crypto gdoi ks policy')
        for group in shown['groups'] if shown else []:
            value = get(f'/v1/groups/{group["name"]}/policy')
            same('Seq num', group['seq'], value['seq'])
            for kek in group['kek']:
                same('KEK spi', kek['spi'], value['kek']['spi'])
                near('KEK remaining life', kek['left'], value['kek']['remaining_s'])
                near('KEK time to rekey', kek['renewal'], value['kek']['renewal_in_s'])
            teks = {tek['spi']: tek for tek in value['teks']}
            for tek in group['teks']:
                left, life = int(tek['left']), int(tek['life'])
                same('TEK life', life, teks[tek['spi']]['lifetime_s'])
                near('TEK remaining life', left, teks[tek['spi']]['remaining_s'] - teks[tek['spi']]['begins_in_s'])
                if not 0 <= left <= life or left + int(tek['elapsed']) != life:
                    wrong.append(f'TEK {tek["spi"]}: {left} s of {life} s remain, {tek["elapsed"]} s have gone')

    def coop(self):
        ready = get('/readyz')
        for reader, words in ('ks-coop', 'crypto gdoi ks coop'), ('ks-coop-detail', 'crypto gkm ks coop detail'):
            shown = self.show(reader, words)
            nodes = {node['address']: node for node in get('/v1/cluster')['nodes']}
            for local in [one for group in shown['groups'] for one in group['local']] if shown else []:
                same('Local KS Role', local['role'], 'Primary' if ready['primary'] else 'Secondary')
                same('Local KS version', local['version'], ready['version'])
                same('sessions', len(local['peers']), len(nodes) - 1)
                for peer in local['peers']:
                    node = nodes[peer['address']]
                    same('Peer Version', peer['version'], node['version'])  # told, as it is of this build
                    same('Peer Priority', peer['priority'], node['priority'])
                    same('Peer KS Status', peer['status'], 'Alive' if node['connected'] else 'Dead')
                    same('Peer KS Role', peer['role'], 'Primary' if node['primary'] else 'Secondary')
                    for label, name in ('sent', 'sent'), ('received', 'received'), ('sent_octets', 'sent_octets'):
                        grown(label, peer[label], node['link'][name])
                    if int(peer['sent']) == 0 or int(peer['received_octets']) == 0:
                        wrong.append(f'{peer["address"]}: nothing was said')

    def rest(self):
        detail = self.show('ks-detail', 'crypto gdoi ks detail')
        for group in detail['groups'] if detail else []:
            value = get(f'/v1/groups/{group["name"]}')
            same('Group Members', group['members'], value['member_count'])
            same('Group Identity', group['identity'], value['identity'])
        for group in (self.show('ks-rekey', 'crypto gdoi ks rekey') or {'groups': []})['groups']:
            value = get(f'/v1/groups/{group["name"]}')
            same('Number of Rekeys sent', group['sent'], value['rekeys_sent'])
        sas = self.show('isakmp-sa', 'crypto isakmp sa')
        known = {str(sa['conn_id']): sa for sa in get('/v1/isakmp-sas')['sas']}
        for one in sas['v4'] if sas else []:
            same('isakmp sa', one['src'], known[one['conn']]['peer'])
        for reader, words in (
                ('gdoi', 'crypto gdoi'), ('ks', 'crypto gdoi ks'), ('ks-acl', 'crypto gdoi ks acl'),
                ('ks-members-summary', 'crypto gdoi ks members summary'), ('feature', 'crypto gdoi feature'),
                ('feature-named', 'crypto gdoi feature suite-b'), ('ks-identifier', 'crypto gdoi ks identifier'),
                ('ks-identifier-detail', 'crypto gdoi ks identifier detail'), ('ks-coop-version', 'crypto gdoi ks coop version'),
                ('ks-coop-identifier', 'crypto gdoi ks coop identifier'),
                ('ks-coop-identifier-detail', 'crypto gdoi ks coop identifier detail'), ('gdoi-group', 'crypto gdoi group G1'),
                ('isakmp-sa-detail', 'crypto isakmp sa detail'), ('ip-traffic', 'ip traffic')):
            self.show(reader, words)


class Member(Server):
    def __init__(self, agent, conf):
        self.words = [agent, '-c', conf, 'show']

    def show(self, reader, words):
        try:
            return READERS[reader].read(run(*self.words, *words.split()))
        except (Wrong, subprocess.CalledProcessError) as error:
            wrong.append(f'member, {reader}: {error}')
            return None

    def all(self):
        shown = self.show('gm-gdoi', 'crypto gdoi')
        value = json.loads(run(*self.words, 'crypto', 'gdoi', 'json'))
        if shown:
            same('Registered with', shown['registered_with'], value['member']['registered_with'])
            same('Succeeded registration', shown['succeeded'], value['member']['registrations'])
            same('Rekeys received', shown['total'], value['rekeys']['received'])
            near('KEK Lifetime', shown['kek'][0]['left'], value['kek']['remaining_s'])
            teks = {tek['spi']: tek for tek in value['teks']}
            for sa in shown['interfaces'][0]['sas']:
                near('remaining key lifetime', sa['left'], teks[sa['spi']]['remaining_s'])
        for reader, words in (
                ('gm', 'crypto gdoi gm'), ('gm-gdoi-group', 'crypto gdoi group G1'), ('gm-rekey', 'crypto gdoi gm rekey'),
                ('gm-rekey-detail', 'crypto gdoi gm rekey detail'), ('gm-replay', 'crypto gdoi gm replay'), ('gm-acl', 'crypto gdoi gm acl'),
                ('gm-acl-download', 'crypto gdoi gm acl download'), ('gm-acl-local', 'crypto gdoi gm acl local'),
                ('gm-identifier', 'crypto gdoi gm identifier'), ('gm-pubkey', 'crypto gdoi gm pubkey'),
                ('gm-dataplane', 'crypto gdoi gm dataplane counters'), ('rekey-sa', 'crypto gdoi rekey sa'),
                ('rekey-sa-detail', 'crypto gdoi rekey sa detail'), ('gdoi-ipsec-sa', 'crypto gdoi ipsec sa'),
                ('ipsec-sa', 'crypto ipsec sa'), ('ipsec-sa-detail', 'crypto ipsec sa detail'), ('isakmp-sa', 'crypto isakmp sa'),
                ('isakmp-sa-detail', 'crypto isakmp sa detail'), ('feature', 'crypto gdoi feature'), ('ip-traffic', 'ip traffic')):
            self.show(reader, words)


def main(ksctl, agent, conf):
    server = Server(ksctl)
    server.members()
    server.policy()
    server.coop()
    server.rest()
    Member(agent, conf).all()
    for one in wrong:
        print(one)
    return 1 if wrong else 0


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]))
