"""A scenario for python3-consul: each step prints one line of JSON, [name, what the package returned or raised].

usage: python_consul.py PORT; invariants are asserted here, and the caller compares the rest between agents."""
import json
import sys
import threading

import consul

PORT = int(sys.argv[1])
c = consul.Consul(port=PORT)


def jsonable(value):
    if isinstance(value, bytes):
        return 'bytes ' + value.hex()
    if isinstance(value, dict):
        return {str(key): jsonable(each) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [jsonable(each) for each in value]
    return value


def step(name, call, select=lambda value: value):
    """Runs a call, prints its result and returns it. The index of an (index, value) pair varies by agent and is masked."""
    try:
        value = call()
        shown = value
        if isinstance(value, tuple) and len(value) == 2 and str(value[0]).isdigit():
            shown = ['an index' if int(value[0]) > 0 else 0, select(value[1])]
        elif value is not None:
            shown = select(value)
    except (consul.ConsulException, ValueError, LookupError) as error:
        value, shown = None, {'raised': type(error).__name__, 'message': str(error)}
    print(json.dumps([name, jsonable(shown)]), flush=True)
    return value


def later(seconds, run):
    timer = threading.Timer(seconds, run)
    timer.start()
    return timer


def kv():
    other = consul.Consul(port=PORT)
    assert step('put', lambda: c.kv.put('py/a', 'one', flags=7)) is True
    index, found = step('get', lambda: c.kv.get('py/a'))
    assert found['Value'] == b'one' and found['Flags'] == 7
    step('put bytes', lambda: c.kv.put('py/bytes', bytes([0, 255, 128])))
    step('put nothing', lambda: c.kv.put('py/none', None))
    step('put signs', lambda: c.kv.put('py/a b/\u00e9?#%', 'z\u00fc'.encode()))
    step('get signs', lambda: c.kv.get('py/a b/\u00e9?#%'))
    step('get missing', lambda: c.kv.get('py/missing'))
    step('recurse', lambda: c.kv.get('py/', recurse=True))
    step('keys', lambda: c.kv.get('py/', keys=True))
    step('keys to a separator', lambda: c.kv.get('py/', keys=True, separator='/'))
    step('old index', lambda: c.kv.put('py/a', 'no', cas=1))
    step('right index', lambda: c.kv.put('py/a', 'two', cas=found['ModifyIndex']))
    index, _ = c.kv.get('py/a')
    # A blocking query that is woken, one that times out, and one with an old index.
    woken = later(0.05, lambda: other.kv.put('py/a', 'three'))
    step('woken', lambda: c.kv.get('py/a', index=index, wait='30s'))
    woken.join()
    index, _ = c.kv.get('py/a')
    again, _ = step('time is up', lambda: c.kv.get('py/a', index=index, wait='10ms'))
    assert again == index
    step('index is past', lambda: c.kv.get('py/a', index=1, wait='30s'))
    index, _ = c.kv.get('py/', recurse=True)
    woken = later(0.05, lambda: other.kv.delete('py/bytes'))
    step('woken by a deletion', lambda: c.kv.get('py/', recurse=True, index=index, wait='30s'))
    woken.join()
    step('stale', lambda: consul.Consul(port=PORT, consistency='stale').kv.get('py/a'))
    step('consistent', lambda: consul.Consul(port=PORT, consistency='consistent').kv.get('py/a'))
    step('other datacenter', lambda: c.kv.get('py/a', dc='nowhere'))
    step('too large', lambda: c.kv.put('py/large', 'x' * 600000))
    step('delete old index', lambda: c.kv.delete('py/a', cas=1))
    step('delete', lambda: c.kv.delete('py/a'))
    step('delete all', lambda: c.kv.delete('py/', recurse=True))
    step('all gone', lambda: c.kv.get('py/', recurse=True))


def sessions():
    first = step('create', lambda: c.session.create(name='py', ttl=3600, lock_delay=0, behavior='delete'))
    second = step('create another', lambda: c.session.create(lock_delay=0))
    step('info', lambda: c.session.info(first))
    step('renew', lambda: c.session.renew(first))
    # Sessions are ordered by their random IDs.
    by_name = lambda found: sorted(found, key=lambda each: each['Name'])
    step('list', c.session.list, select=by_name)
    step('of a node', lambda: c.session.node('x'), select=by_name)
    assert step('acquire', lambda: c.kv.put('py/lock', 'me', acquire=first)) is True
    assert step('held', lambda: c.kv.put('py/lock', 'you', acquire=second)) is False
    step('who holds', lambda: c.kv.get('py/lock'))
    step('release', lambda: c.kv.put('py/lock', '', release=first))
    assert step('acquire then', lambda: c.kv.put('py/lock', 'you', acquire=second)) is True
    index, _ = c.kv.get('py/lock')
    freed = later(0.05, lambda: consul.Consul(port=PORT).session.destroy(second))
    _, lock = step('watch for the end of its holder', lambda: c.kv.get('py/lock', index=index, wait='30s'))
    freed.join()
    assert 'Session' not in lock
    c.kv.put('py/lock', 'me', acquire=first)
    step('destroy', lambda: c.session.destroy(first))
    step('deleted with it', lambda: c.kv.get('py/lock'))
    step('info of none', lambda: c.session.info(first))
    step('renew none', lambda: c.session.renew(first))
    step('acquire with none', lambda: c.kv.put('py/lock', 'x', acquire=first))
    step('create on no node', lambda: c.session.create(node='none'))


def agent():
    step('register', lambda: c.agent.service.register('py-web', service_id='py-1', address='10.0.0.1', port=80,
                                                      tags=['t'], check=consul.Check.ttl('1h')))
    step('pass', lambda: c.agent.check.ttl_pass('service:py-1', 'fine'))
    step('services', c.agent.services)
    step('checks', c.agent.checks)
    step('warn', lambda: c.agent.check.ttl_warn('service:py-1', 'so-so'))
    step('fail', lambda: c.agent.check.ttl_fail('service:py-1', 'broken'))
    step('check', lambda: c.agent.check.register('py-check', consul.Check.tcp('127.0.0.1', 1, '1h'), check_id='py-c',
                                                 notes='n', service_id='py-1'))
    step('http check', lambda: c.agent.check.register('py-http', consul.Check.http('http://127.0.0.1:1/', '1h', '1s', '2h')))
    step('checks again', c.agent.checks, select=lambda found: {
        name: [each['Name'], each['Status'], each['Notes'], each['ServiceName'], each.get('Type')]
        for name, each in found.items()})
    step('script check', lambda: c.agent.check.register('py-script', consul.Check.script('true', '1h')))
    step('pass none', lambda: c.agent.check.ttl_pass('none'))
    step('deregister check', lambda: c.agent.check.deregister('py-c'))
    step('deregister http', lambda: c.agent.check.deregister('py-http'))
    step('deregister none', lambda: c.agent.check.deregister('none'))
    step('service maintenance', lambda: c.agent.service.maintenance('py-1', 'true', 'why'))
    step('service maintenance over', lambda: c.agent.service.maintenance('py-1', 'false'))
    step('maintenance', lambda: c.agent.maintenance('true', 'all of it'))
    step('node check', c.agent.checks, select=lambda found: found['_node_maintenance'])
    step('maintenance over', lambda: c.agent.maintenance('false'))
    step('deregister', lambda: c.agent.service.deregister('py-1'))
    step('deregister none', lambda: c.agent.service.deregister('none'))
    step('self', c.agent.self, select=lambda found: [found['Config']['NodeName'], found['Member']['Status']])
    step('members', c.agent.members, select=lambda found: [each['Name'] for each in found])
    step('members of the WAN', lambda: c.agent.members(wan=True), select=lambda found: [each['Name'] for each in found])
    step('force leave', lambda: c.agent.force_leave('none'))
    step('leader', c.status.leader)
    step('peers', c.status.peers)
    step('raft', c.operator.raft_config, select=lambda found: [each['Leader'] for each in found['Servers']])


def catalog():
    service = {'Service': 'py-db', 'ID': 'py-db-1', 'Tags': ['master', 'v1'], 'Port': 5432}
    step('register', lambda: c.catalog.register('py-node', '10.1.1.1', service=service))
    step('register check', lambda: c.catalog.register('py-node', '10.1.1.1', check={
        'CheckID': 'c', 'Name': 'C', 'Status': 'warning', 'ServiceID': 'py-db-1'}))
    step('datacenters', c.catalog.datacenters)
    step('nodes', c.catalog.nodes, select=lambda found: [each['Node'] for each in found])
    # The order changes once the agent's own coordinate is stored.
    step('near', lambda: c.catalog.nodes(near='x'), select=lambda found: sorted(each['Node'] for each in found))
    # Tags are unordered, and the agent's own services depend on when anti-entropy runs.
    step('services', c.catalog.services, select=lambda found: sorted(found['py-db']))
    step('node', lambda: c.catalog.node('py-node'))
    step('node none', lambda: c.catalog.node('none'))
    step('service', lambda: c.catalog.service('py-db'))
    step('service tag', lambda: c.catalog.service('py-db', tag='none'))
    step('health', lambda: c.health.service('py-db'))
    step('passing', lambda: c.health.service('py-db', passing=True))
    step('tag', lambda: c.health.service('py-db', tag='v1'))
    step('checks', lambda: c.health.checks('py-db'))
    step('state', lambda: c.health.state('warning'), select=lambda found: [each for each in found if each['Node'] != 'x'])
    step('state none', lambda: c.health.state('unknown'))
    step('health of a node', lambda: c.health.node('py-node'))
    index, _ = c.health.service('py-db')
    other = consul.Consul(port=PORT)
    woken = later(0.05, lambda: other.catalog.register('py-node', '10.1.1.2'))
    step('woken', lambda: c.health.service('py-db', index=index, wait='30s'), select=lambda found: found[0]['Node']['Address'])
    woken.join()
    step('deregister service', lambda: c.catalog.deregister('py-node', service_id='py-db-1'))
    step('deregister', lambda: c.catalog.deregister('py-node'))
    step('gone', lambda: c.health.service('py-db'))


def queries_events_coordinates():
    created = step('query', lambda: c.query.create('consul', name='py-q', nearestn=2, ttl='5s', onlypassing=True))
    step('get', lambda: c.query.get(created['ID']))
    step('list', c.query.list)
    step('update', lambda: c.query.update(created['ID'], service='consul', name='py-', regexp='^py-(.*)$'))
    step('execute', lambda: c.query.execute('py-q', near='_agent', limit=1))
    step('explain', lambda: c.query.explain('py-q'))
    step('delete', lambda: c.query.delete(created['ID']))
    step('execute none', lambda: c.query.execute('nothing-like-it'))
    fired = step('fire', lambda: c.event.fire('py-event', 'body'))
    assert fired['Name'] == 'py-event'
    step('fire for some', lambda: c.event.fire('py-event', 'body', node='x', service='consul', tag='t'))
    step('coordinates', c.coordinate.nodes, select=lambda found: [each for each in found if each['Node'] != 'x'])
    step('of datacenters', c.coordinate.datacenters)


for part in (kv, sessions, agent, catalog, queries_events_coordinates):
    part()
