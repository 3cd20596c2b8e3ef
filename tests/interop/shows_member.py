"""What routers that are group members print."""
from shows_reader import Line, Many, Reader, maybe, more

GM_HEAD = [
    'Group Name : {name:name}',
    'Group Identity : {identity:id}',
    'Group Type : {type:name}',
    *maybe('IKEv2 Profile : {profile:name}'),
    'Crypto Path : {path:name}',
    'Key Management Path : {management_path:word}',
    'Rekeys received : {rekeys:count}',
    'IPSec SA Direction : {direction:name}',
    'Group Server list : {server:addr}',
    Many('more_servers', '{server:addr}'),
]
GM_MEMBER = [
    'Group Member Information For Group {title:name}:',
    'IPSec SA Direction : {member_direction:name}',
    'ACL Received From KS : {received_acl:name}',
    'Group member : {member:addr} vrf: {vrf:word}',
    'Local addr/port : {local:addr}/{local_port:count}',
    'Remote addr/port : {remote:addr}/{remote_port:count}',
    'fvrf/ivrf : {vrfs:word}',
    'Version : {version:version}',
    'Registration status : {status:state}',
    'Registered with : {registered_with:addr}',
    'Re-registers in : {reregisters:count} sec',
    'Succeeded registration: {succeeded:count}',
    'Attempted registration: {attempted:count}',
    'Last rekey from : {rekey_from:word}',
    'Last rekey seq num : {rekey_seq:count}',
    '{transport:word} rekey received: {rekeys_received:count}',
    'Rekey ACKs sent : {acks:count}',
    'Rekey Rcvd(hh:mm:ss) : {rekey_age:clock}',
    *more('PFS Rekey received : {pfs:count}'),
    'DP Error Monitoring : {monitoring:word}',
    'IPSEC init reg executed : {init_executed:count}',
    'IPSEC init reg postponed : {init_postponed:count}',
    'Active TEK Number : {teks:count}',
    'SA Track (OID/status) : {track:word}',
    *more('Fail-Close Revert : {revert:word}'),
]
GM_ALLOWED = [
    'allowable rekey cipher: {rekey_cipher:word}',
    'allowable rekey hash : {rekey_hash:word}',
    'allowable transformtag: {transforms:name}',
    'Rekeys cumulative',
    'Total received : {total:count}',
    'After latest register : {since:count}',
    'Rekey Acks sents : {total_acks:count}',
]
GM_POLICY = [
    'ACL Downloaded From KS {acl_from:addr}:',
    Many('acl', 'access-list {entry:entry}'),
    'KEK POLICY:',
    Many('kek', 'Rekey Transport Type : {transport:word}',
         'Lifetime (secs) : {left:count}',
         'Encrypt Algorithm : {cipher:word}',
         'Key Size : {key_bits:count}',
         'Sig Hash Algorithm : {hash:word}',
         'Sig Key Length (bits) : {sig_bits:count}'),
    'TEK POLICY for the current KS-Policy ACEs Downloaded:',
    Many('interfaces', '{interface:word}:',
         Many('sas', 'IPsec SA:',
              'spi: {spi:hex}({spi_number:count})',
              'transform: {transform:name}',
              'sa timing:remaining key lifetime (sec): ({left:count})',
              *maybe('Anti-Replay(Time Based) : {time_window:real} sec interval', 'Anti-Replay(Counter Based) : {window:count}',
                     'Anti-Replay : Disabled'),
              'tag method : {tag:word}',
              'alg key size: {key_size:count} (bytes)',
              'sig key size: {sig_size:count} (bytes)',
              'encaps: {encaps:word}')),
    'KGS POLICY:',
    'REG_GM: local_addr {kgs:addr}',
    'P2P POLICY:',
    'REG_GM: local_addr {p2p:addr}',
]
GM_OWN = ['Data path +: ', 'This router +: ', 'Waiting for +: ', 'Out of date +: ', 'Last failure +: ',
          'Server name +: ', 'Rekey Multicast Address +: ']
GM_GDOI = Reader('GROUP INFORMATION', *GM_HEAD, *GM_MEMBER, *GM_ALLOWED, *GM_POLICY, own=GM_OWN)
GM_GDOI_GROUP = Reader(*GM_HEAD, *GM_MEMBER, *GM_ALLOWED, *GM_POLICY, own=GM_OWN)
GM = Reader(*GM_MEMBER, *[Line(one, maybe=True) for one in GM_ALLOWED], own=GM_OWN)

GM_REKEY_LINES = [
    'Group {name:name} ({transport:word})',
    'Number of Rekeys received (cumulative) : {received:count}',
    'Number of Rekeys received after registration : {since:count}',
    'Number of Rekey Acks sent : {acks:count}',
]
GM_REKEY_OWN = [r'Number of Rekeys repeated by the KS +: ', r'Number of Rekeys refused \(', r'Number of Rekeys under an unknown KEK +: ']
GM_REKEY = Reader(Many('groups', *GM_REKEY_LINES, least=1), own=GM_REKEY_OWN)
KEK_ROW = '{dst:word} {src:word} {conn:word} {mine:word} {theirs:word}'
GM_REKEY_DETAIL = Reader(
    Many('groups', *GM_REKEY_LINES,
         'Rekey (KEK) SA information :',
         'dst src conn-id my-cookie his-cookie',
         f'New : {KEK_ROW}',
         f'Current : {KEK_ROW}'.replace('{', '{current_'),
         f'Previous: {KEK_ROW}'.replace('{', '{previous_'), least=1),
    own=GM_REKEY_OWN)
GM_REPLAY = Reader(
    Many('groups', 'Anti-replay Information For Group {name:name}:',
         'Timebased Replay:',
         Many('off', 'is not enabled'),
         Many('on', 'Replay Value : {value:real} secs',
              'Input Packets : {input:count} Output Packets : {output:count}',
              'Input Error Packets : {input_errors:count} Output Error Packets : {output_errors:count}',
              'Time Sync Error : {sync_errors:count} Max time delta : {delta:real} secs',
              'TBAR Error History (sampled at 10pak/min):',
              *maybe('No TBAR errors detected'),
              Many('errors', '{clock:name}: src={src:addr}; my_pst={mine:real} secs; peer_pst={theirs:real} secs; win={window:real}')),
         least=1),
    own=['Replay Window : ', r'Peers \(', 'sid 0x', 'Counter Replay:', 'Window : ', 'Senders known : ', r'Input Error Packets : \d+$'])
DOWNLOADED = ['ACL Downloaded From KS {server:addr}:', Many('downloaded', 'access-list {entry:entry}')]
LOCAL = ['ACL Configured Locally:', Many('local', 'access-list {entry:entry}')]
GM_ACL = Reader(Many('groups', 'Group Name: {name:name}', *DOWNLOADED, *LOCAL, least=1), own=['! '])
GM_ACL_DOWNLOAD = Reader(Many('groups', 'Group Name: {name:name}', *DOWNLOADED, least=1))
GM_ACL_LOCAL = Reader(Many('groups', 'Group Name: {name:name}', *LOCAL, least=1))
SENDER_IDS = ['GM Sender ID (SID) Information for Group {name:name}:',
              'Group Member: {member:addr} vrf: {vrf:word}',
              'Transform Mode : {mode:name}',
              '# of SIDs Last Requested : {requested:count}',
              'CURRENT SIDs: {sids:name}']
GM_IDENTIFIER = Reader(Many('groups', *SENDER_IDS, least=1))
GM_IDENTIFIER_DETAIL = Reader(
    Many('groups', *SENDER_IDS, 'NEXT SID REQUEST:', 'TEK Lifetime : {lifetime:count} sec', 'SID Length (Group Size) : {size:name}', least=1))
GM_PUBKEY = Reader(
    Many('groups', 'GDOI Group: {name:name}',
         Many('keys', 'KS IP Address: {server:addr}',
              'conn-id: {conn:count} my-cookie:{mine:word} his-cookie:{theirs:word}',
              'Key Data:',
              Many('data', '{data:octets}', least=1)), least=1))
DATAPLANE_PAIRS = [('encrypt', 'decrypt'), ('tagged (send)', 'untagged (rcv)'), ('no sa (send)', 'invalid sa (rcv)'),
                   ('encaps fail (send)', 'decap fail (rcv)'), ('invalid prot (rcv)', 'verify fail (rcv)'),
                   ('not tagged (send)', 'not untagged (rcv)'), ('internal err (send)', 'internal err (rcv)')]
GM_DATAPLANE = Reader(
    Many('groups', 'Data-plane statistics for group {name:name}:',
         *[f'#pkts {left}' + (': ' if left == 'internal err (send)' else ' : ') + f'{{a{i}:count}} #pkts {right} : {{b{i}:count}}'
           for i, (left, right) in enumerate(DATAPLANE_PAIRS)], least=1),
    own=['Data path : ', '#pkts encaps : ', 'Classes ', 'none seen', r'\w+ +\( *\d+\): #pkts', 'not counted', 'Threads : ', r'\d+: #pkts',
         'Queue drops : '])

REKEY_SA = Reader('GETVPN REKEY SA', 'dst src conn-id status', Many('sas', '{dst:addr} {src:addr} {conn:count} {status:word}'))
REKEY_SA_DETAIL = Reader(
    'KEK SA DB STATS:', 'num_active = {active:count}', 'num_malloc = {made:count}', 'num_free = {freed:count}',
    Many('keks', 'KEK POLICY (transport type : {transport:word})',
         'Local addr/port : {local:addr}/{local_port:count}',
         'Remote addr/port : {remote:addr}/{remote_port:count}',
         'spi : {spi:hex}',
         'management alg : {management:word} encrypt alg : {cipher:word}',
         'crypto iv length : {iv:count} key size : {key_size:count}',
         'orig life(sec) : {life:count}',
         'sig hash algorithm : {sig_hash:word} sig key length : {sig_key:count}',
         'sig size : {sig_size:count}',
         'acknowledgement : {ack:word}',
         'conn_id (IKEv1) : {conn:count}',
         'seq num : {seq:count} prev seq num : {previous_seq:count}',
         'handle : {handle:count}',
         'Interface : {interface:word}',
         'Group Name : {name:name}'),
    own=[r'remaining life\(sec\): '])
GDOI_IPSEC_SA = Reader(
    Many('groups', 'SA created for group {name:name}:',
         Many('interfaces', '{interface:word}:',
              Many('sas', 'protocol = {protocol:word}',
                   'local ident = {local:word}, port = {local_port:count}',
                   'remote ident = {remote:word}, port = {remote_port:count}',
                   'direction: {direction:name}, replay(method/window): {replay:name}')), least=1))

IPSEC_COUNTS = [
    '#pkts encaps: {encaps:count}, #pkts encrypt: {encrypt:count}, #pkts digest: {digest:count}',
    '#pkts decaps: {decaps:count}, #pkts decrypt: {decrypt:count}, #pkts verify: {verify:count}',
    '#pkts compressed: {c0:count}, #pkts decompressed: {c1:count}',
    '#pkts not compressed: {c2:count}, #pkts compr. failed: {c3:count}',
    '#pkts not decompressed: {c4:count}, #pkts decompress failed: {c5:count}',
]
IPSEC_ERRORS = ['#send errors {send_errors:count}, #recv errors {recv_errors:count}']
IPSEC_DETAIL = [
    '#pkts no sa (send) {no_sa:count}, #pkts invalid sa (rcv) {invalid_sa:count}',
    '#pkts encaps failed (send) {encaps_failed:count}, #pkts decaps failed (rcv) {decaps_failed:count}',
    '#pkts invalid prot (recv) {invalid_prot:count}, #pkts verify failed: {verify_failed:count}',
    '#pkts invalid identity (recv) {invalid_identity:count}, #pkts invalid len (rcv) {invalid_len:count}',
    '#pkts replay rollover (send): {rollover_send:count}, #pkts replay rollover (rcv) {rollover_rcv:count}',
    '##pkts replay failed (rcv): {replay_failed:count}',
    '#pkts tagged (send): {tagged:count}, #pkts untagged (rcv): {untagged:count}',
    '#pkts not tagged (send): {not_tagged:count}, #pkts not untagged (rcv): {not_untagged:count}',
    '#pkts internal err (send): {internal_send:count}, #pkts internal err (recv) {internal_recv:count}',
]
ESP_SA = [
    'spi: {spi:hex}({spi_number:count})',
    'transform: {transform:name} ,',
    'in use settings ={Tunnel, }',
    'conn id: {conn:count}, flow_id: {flow:word}, sibling_flags {flags:word}, crypto map: {map:name}',
    'sa timing: remaining key lifetime {timing:name}',
    *maybe('Kilobyte Volume Rekey has been disabled'),
    'IV size: {iv:count} bytes',
    Line('replay detection support: {replay:word}', maybe=True),
    Line('replay detection support: {replay:word} replay window size: {window:count}', maybe=True),
    'Status: {status:word}',
]


def ipsec_sa(errors):
    return Reader(
        Many('interfaces', 'interface: {interface:word}',
             'Crypto map tag: {map:name}, local addr {local:addr}',
             Many('flows', 'protected vrf: {vrf:word}',
                  'local ident (addr/mask/prot/port): ({source:word})',
                  'remote ident (addr/mask/prot/port): ({destination:word})',
                  *maybe('Group: {group:name}'),
                  'current_peer {peer:addr} port {port:count}',
                  'PERMIT, flags={{flags:word}',
                  *IPSEC_COUNTS, *errors,
                  'local crypto endpt.: {local_end:addr}, remote crypto endpt.: {remote_end:addr}',
                  Line('plaintext mtu {plain_mtu:count}, path mtu {path_mtu:count}, ip mtu {ip_mtu:count}, ip mtu idb {idb:word}', maybe=True),
                  Line('path mtu {path_mtu:count}, ip mtu {ip_mtu:count}, ip mtu idb {idb:word}', maybe=True),
                  'current outbound spi: {out_spi:word}',
                  'PFS (Y/N): {pfs:word}, DH group: {dh:word}',
                  'inbound esp sas:', Many('inbound', *ESP_SA),
                  'inbound ah sas:', 'inbound pcp sas:',
                  'outbound esp sas:', Many('outbound', *ESP_SA),
                  'outbound ah sas:', 'outbound pcp sas:'), least=1),
        own=[r'#pkts [a-z ()]+ +: \d+( first .*)?$', r'entry: \(', 'Additional uplink: '])
