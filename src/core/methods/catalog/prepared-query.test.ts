import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import {
  aCheck,
  aRegistration,
  aService,
  aSession,
  makeCluster,
  type TestCluster,
} from '../../../../test/support/cluster.ts'
import { seededRandom } from '../../../base/random.ts'
import type { PreparedQuery, ServiceQuery } from '../../../model/catalog/prepared-query.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { CHEAP_ROWS_MAX } from '../../store/engine/slices.ts'
import { sampleQuery } from '../../store/testing/samples.ts'
import { preparedQueryMethods } from './prepared-query.ts'

const UNKNOWN_ID = '5e0ff3d2-0000-1111-2222-333344445555'

function aQuery(
  name: string,
  service: Partial<ServiceQuery> = {},
  overrides: Partial<PreparedQuery> = {},
): PreparedQuery {
  const base = sampleQuery('', name)
  return { ...base, CreateIndex: 0, ModifyIndex: 0, ...overrides, Service: { ...base.Service, ...service } }
}

const create = (cluster: TestCluster, query: PreparedQuery): string =>
  cluster.call('PreparedQuery.Apply', { Op: 'create', Query: query })

const nodesOf = (cluster: TestCluster, name: string, overrides: object = {}): string[] =>
  cluster
    .call('PreparedQuery.Execute', { QueryIDOrName: name, ...overrides })
    .Nodes!.map(({ Node }) => Node.Node)
    .sort()

function instance(cluster: TestCluster, node: string, service: object, status = 'passing', meta = {}): void {
  const Service = aService({ Service: 'web', ID: 'web', ...service })
  const Check = aCheck({ CheckID: `of ${node}`, Status: status, ServiceID: 'web' })
  cluster.call(
    'Catalog.Register',
    aRegistration({ Node: node, Address: `10.0.0.${node.length}`, NodeMeta: meta, Service, Check }),
  )
}

const errorWith = (message: string | RegExp) => (error: unknown) =>
  error instanceof ConsulError &&
  (typeof message === 'string' ? error.message === message : message.test(error.message))

suite('storing prepared queries', () => {
  test('creates a query with a new ID, updates it and deletes it', () => {
    const cluster = makeCluster()
    const id = create(cluster, aQuery('q'))
    const { Queries, Index } = cluster.call('PreparedQuery.Get', { QueryID: id })
    assert.deepEqual(Queries, [{ ...aQuery('q'), ID: id, CreateIndex: 1, ModifyIndex: 1 }])
    assert.equal(Index, 1)
    cluster.call('PreparedQuery.Apply', { Op: 'update', Query: aQuery('r', {}, { ID: id }) })
    const [changed] = cluster.call('PreparedQuery.List', {}).Queries!
    assert.deepEqual([changed!.Name, changed!.CreateIndex, changed!.ModifyIndex], ['r', 1, 2])
    assert.equal(cluster.call('PreparedQuery.Apply', { Op: 'delete', Query: aQuery('', {}, { ID: id }) }), id)
    assert.throws(() => cluster.call('PreparedQuery.Get', { QueryID: id }), errorWith('Query not found'))
    assert.deepEqual(cluster.call('PreparedQuery.List', {}), { Index: 3, Queries: null })
  })

  test('rejects invalid queries', () => {
    const cluster = makeCluster()
    for (const [query, message] of [
      [aQuery('', {}), 'Invalid prepared query: Must be bound to a session'],
      [aQuery('q', { Service: '' }), 'Invalid prepared query: Must provide a Service name to query'],
      [aQuery('q', {}, { ID: UNKNOWN_ID }), 'ID must be empty when creating a new prepared query'],
      [
        aQuery('q', { Failover: { NearestN: -1, Datacenters: null } }),
        "Invalid prepared query: Bad NearestN '-1', must be >= 0",
      ],
      [aQuery('q', {}, { DNS: { TTL: '-1s' } }), "Invalid prepared query: DNS TTL '-1000000000', must be >=0"],
      [aQuery('q', {}, { Session: UNKNOWN_ID }), `raft apply failed: invalid session "${UNKNOWN_ID}"`],
    ] as const) {
      assert.throws(() => create(cluster, query), errorWith(message))
    }
    assert.throws(() => create(cluster, aQuery('q', {}, { Token: '<hidden>' })), errorWith(/redacted token/))
    for (const [Op, ID, message] of [
      ['update', UNKNOWN_ID, `Cannot modify non-existent prepared query: '${UNKNOWN_ID}'`],
      [
        'delete',
        'x',
        'Prepared Query lookup failed: failed prepared query lookup: index error: UUID must be 36 characters',
      ],
    ] as const) {
      const Query = aQuery('q', {}, { ID })
      assert.throws(() => cluster.call('PreparedQuery.Apply', { Op, Query }), errorWith(message))
    }
    assert.throws(() => cluster.call('PreparedQuery.Apply', { Op: 'create', Query: null }), errorWith(/query/))
    assert.equal(cluster.call('PreparedQuery.List', {}).Queries, null)
  })

  test("names are unique case-insensitively and cannot equal another query's ID", () => {
    const cluster = makeCluster()
    const id = create(cluster, aQuery('Web'))
    assert.throws(
      () => create(cluster, aQuery('wEB')),
      errorWith("raft apply failed: name 'wEB' aliases an existing query name"),
    )
    assert.throws(
      () => create(cluster, aQuery(id)),
      errorWith(`raft apply failed: name '${id}' aliases an existing query ID`),
    )
    const catchAll = aQuery('', {}, { Template: { Type: 'name_prefix_match', Regexp: '', RemoveEmptyTags: false } })
    create(cluster, catchAll)
    assert.throws(
      () => create(cluster, catchAll),
      errorWith('raft apply failed: a query template with an empty name already exists'),
    )
  })

  test('a query is deleted with its session', () => {
    const cluster = makeCluster()
    cluster.call('Catalog.Register', aRegistration({ Node: 'n', Address: '10.0.0.1' }))
    const Session = cluster.call('Session.Apply', { Op: 'create', Session: aSession({ Node: 'n' }) })
    const bound = create(cluster, aQuery('', {}, { Session }))
    const free = create(cluster, aQuery('free'))
    cluster.call('Session.Apply', { Op: 'destroy', Session: aSession({ ID: Session }) })
    assert.throws(() => cluster.call('PreparedQuery.Get', { QueryID: bound }), errorWith('Query not found'))
    const { Index, Queries } = cluster.call('PreparedQuery.List', {})
    assert.deepEqual([Queries!.map(({ ID }) => ID), Index], [[free], cluster.store.applied])
  })

  test('query rules control reads and writes', () => {
    const cluster = makeCluster()
    const id = create(cluster, aQuery('mine', {}, { Token: 'secret' }))
    const reader: Authorizer = { all: false, allowed: (resource, access) => resource === 'query' && access === 'read' }
    const denyAll: Authorizer = { all: false, allowed: () => false }
    assert.equal(cluster.call('PreparedQuery.Get', { QueryID: id }, reader).Queries![0]!.Token, '<hidden>')
    assert.equal(cluster.call('PreparedQuery.Get', { QueryID: id }).Queries![0]!.Token, 'secret')
    assert.throws(() => cluster.call('PreparedQuery.Get', { QueryID: id }, denyAll), { code: 'permission-denied' })
    assert.deepEqual(cluster.call('PreparedQuery.List', {}, denyAll).Queries, [])
    const explained = { QueryIDOrName: 'mine' }
    assert.equal(cluster.call('PreparedQuery.Explain', explained, reader).Query.Token, '<hidden>')
    assert.throws(() => cluster.call('PreparedQuery.Explain', explained, denyAll), { code: 'permission-denied' })
    const change = { Op: 'update', Query: aQuery('mine', {}, { ID: id }) } as const
    assert.throws(() => cluster.call('PreparedQuery.Apply', change, reader), { code: 'permission-denied' })
    // A caller without node access may run the query but gets no results, unless the query has its own token.
    instance(cluster, 'a', {})
    assert.equal(cluster.call('PreparedQuery.Execute', explained, denyAll).Nodes!.length, 1)
    create(cluster, aQuery('bare'))
    assert.deepEqual(cluster.call('PreparedQuery.Execute', { QueryIDOrName: 'bare' }, denyAll).Nodes, [])
  })
})

suite('executing prepared queries', () => {
  test('resolves by ID, by name, and by the longest template prefix', () => {
    const cluster = makeCluster()
    const template = (name: string) =>
      aQuery(
        name,
        { Service: `of ${name}` },
        { Template: { Type: 'name_prefix_match', Regexp: '', RemoveEmptyTags: false } },
      )
    const explain = (name: string) =>
      cluster.call('PreparedQuery.Explain', { QueryIDOrName: name }).Query.Service.Service
    const id = create(cluster, aQuery('geo-exact', { Service: 'exact' }))
    assert.throws(() => explain('geo-x'), errorWith('Query not found'))
    for (const name of ['geo-', 'Geo-db-', '']) create(cluster, template(name))
    const templateId = create(cluster, template('z'))
    assert.deepEqual([id, 'geo-exact', 'GEO-EXACT', 'geo-web', 'geo-db', 'geo-DB-1', 'other', 'zoo'].map(explain), [
      'exact',
      'exact',
      'exact',
      'of geo-',
      'of geo-',
      'of Geo-db-',
      'of ',
      'of z',
    ])
    assert.throws(() => explain(templateId), errorWith(/can only be resolved up by name/))
    assert.throws(() => explain(''), errorWith('Missing Query ID'))
  })

  test('returns only healthy instances that match the query', () => {
    const cluster = makeCluster()
    instance(cluster, 'good', { Tags: ['v1', 'A'], Meta: { m: '1' } }, 'passing', { zone: 'a' })
    instance(cluster, 'old', { Tags: ['V1', 'old'], Meta: { m: '1' } }, 'passing', { zone: 'b' })
    instance(cluster, 'slow', { Tags: ['v1'] }, 'warning')
    instance(cluster, 'down', { Tags: ['v1'] }, 'critical')
    const found = (service: Partial<ServiceQuery>): string[] => {
      const id = create(cluster, aQuery('q', service))
      const nodes = nodesOf(cluster, 'q')
      cluster.call('PreparedQuery.Apply', { Op: 'delete', Query: aQuery('', {}, { ID: id }) })
      return nodes
    }
    assert.deepEqual(found({}), ['good', 'old', 'slow'])
    assert.deepEqual(found({ OnlyPassing: true }), ['good', 'old'])
    assert.deepEqual(found({ IgnoreCheckIDs: ['of down'] }), ['down', 'good', 'old', 'slow'])
    assert.deepEqual(found({ Tags: ['v1', '!OLD'] }), ['good', 'slow'])
    assert.deepEqual(found({ Tags: ['a', 'V1'] }), ['good'])
    assert.deepEqual(found({ NodeMeta: { zone: 'b' } }), ['old'])
    assert.deepEqual(found({ ServiceMeta: { m: '1' }, NodeMeta: { zone: 'a' } }), ['good'])
    assert.deepEqual(found({ Service: 'none' }), [])
  })

  test('sorts by distance, puts the source node first, and applies the limit', () => {
    const cluster = makeCluster()
    for (const [name, x] of [
      ['far', 9],
      ['near', 1],
      ['me', 2],
      ['client', 2],
    ] as const) {
      if (name === 'client') cluster.call('Catalog.Register', aRegistration({ Node: name, Address: '192.0.2.1' }))
      else instance(cluster, name, {})
      const Coord = { Vec: [x], Error: 1, Adjustment: 0, Height: 0 }
      cluster.apply({ type: 'CoordinateBatchUpdate', body: [{ Node: name, Segment: '', Coord }] })
    }
    create(cluster, aQuery('q'))
    create(cluster, aQuery('by agent', { Near: '_agent' }))
    create(cluster, aQuery('by ip', { Near: '_ip' }))
    const order = (name: string, overrides: object) =>
      cluster
        .call('PreparedQuery.Execute', { QueryIDOrName: name, Agent: { Datacenter: 'dc1', Node: 'me' }, ...overrides })
        .Nodes!.map(({ Node }) => Node.Node)
    assert.deepEqual(order('q', { Source: { Node: 'far' } }), ['far', 'me', 'near'])
    assert.deepEqual(order('by agent', {}), ['me', 'near', 'far'])
    assert.deepEqual(order('by agent', { Source: { Node: 'far' } }), ['far', 'me', 'near'])
    assert.deepEqual(order('by ip', { Source: { Ip: '192.0.2.1' } }), ['me', 'near', 'far'])
    assert.deepEqual(order('by agent', { Limit: 2 }), ['me', 'near'])
    assert.equal(order('by ip', { Source: { Ip: '192.0.2.9' } }).length, 3)
    assert.equal(order('q', { Source: { Node: 'far', Datacenter: 'dc2' } }).length, 3)
  })
})

suite('failing over to other datacenters', () => {
  function withRemotes(found: Record<string, string[] | 'down'>) {
    const cluster = makeCluster()
    cluster.others = ['dc2', 'dc3', 'dc4']
    const requests: { method: string; args: Record<string, unknown> }[] = []
    cluster.remote = (method, args) => {
      const { Datacenter } = args as { Datacenter: string }
      requests.push({ method, args: args as Record<string, unknown> })
      const nodes = found[Datacenter] ?? []
      if (nodes === 'down') throw new ConsulError('no-path-to-datacenter')
      const Nodes = nodes.map((Node) => ({ Node: { Node }, Service: {}, Checks: [] }))
      return {
        Index: 0,
        LastContact: 5,
        KnownLeader: true,
        Service: 'web',
        Nodes,
        DNS: { TTL: '' },
        Datacenter,
        Failovers: 0,
      }
    }
    return { cluster, asked: requests, where: () => requests.map(({ args }) => args.Datacenter) }
  }
  const run = (cluster: TestCluster, overrides = {}) =>
    cluster.call('PreparedQuery.Execute', { QueryIDOrName: 'q', Token: 't', Limit: 7, Connect: false, ...overrides })

  test('tries the nearest datacenters, then the listed ones, until one has instances', () => {
    const { cluster, asked: requests, where } = withRemotes({ dc2: 'down', dc3: ['there'] })
    const id = create(
      cluster,
      aQuery('q', { Failover: { NearestN: 1, Datacenters: ['unknown', 'dc2', 'dc4', 'dc3'] } }),
    )
    const reply = run(cluster)
    assert.deepEqual(where(), ['dc2', 'dc4', 'dc3'])
    assert.deepEqual([reply.Datacenter, reply.Failovers, reply.LastContact, reply.Nodes!.length], ['dc3', 3, 5, 1])
    const { Query, ...rest } = requests[0]!.args
    assert.equal((Query as PreparedQuery).ID, id)
    assert.deepEqual(rest, { Datacenter: 'dc2', Token: 't', Limit: 7, Connect: false })
    assert.equal(requests[0]!.method, 'PreparedQuery.ExecuteRemote')
  })

  test('a peer target is looked up in the locally imported data', () => {
    const { cluster, asked: requests } = withRemotes({ dc2: [] })
    cluster.store.apply(1, {
      type: 'Register',
      body: { Node: 'n', Address: '10.9.0.1', PeerName: 'west', Service: aService({ ID: 'web', Service: 'web' }) },
    })
    const Targets = [
      { Peer: '', Datacenter: 'dc2' },
      { Peer: 'west', Datacenter: '' },
    ]
    create(cluster, aQuery('q', { Failover: { NearestN: 0, Datacenters: null, Targets } }))
    run(cluster)
    const { Query, Datacenter } = requests[1]!.args as { Query: PreparedQuery; Datacenter: string }
    assert.equal(Datacenter, 'dc1')
    const found = cluster.call('PreparedQuery.ExecuteRemote', { Query })
    assert.deepEqual(
      [found.PeerName, found.Datacenter, found.Nodes?.map(({ Node }) => Node.Address)],
      ['west', '', ['10.9.0.1']],
    )
  })

  test('reports the number of failovers when no target has instances', () => {
    const { cluster } = withRemotes({ dc4: 'down' })
    create(cluster, aQuery('q', { Failover: { NearestN: 9, Datacenters: null } }))
    const reply = run(cluster)
    assert.deepEqual([reply.Failovers, reply.Nodes], [3, []])
  })

  test('does not fail over with a local instance or without failover settings', () => {
    const { cluster, where } = withRemotes({ dc2: ['there'] })
    const id = create(cluster, aQuery('q'))
    assert.deepEqual([run(cluster).Failovers, run(cluster).Datacenter], [0, 'dc1'])
    cluster.call('PreparedQuery.Apply', {
      Op: 'update',
      Query: aQuery('q', { Failover: { NearestN: 1, Datacenters: [] } }, { ID: id }),
    })
    instance(cluster, 'a', {})
    assert.equal(run(cluster).Failovers, 0)
    assert.deepEqual(where(), [])
  })

  test('ExecuteRemote does not fail over again', () => {
    const { cluster, where } = withRemotes({ dc2: ['there'] })
    const Query = aQuery('q', { Failover: { NearestN: 3, Datacenters: ['dc2'] } }, { ID: UNKNOWN_ID })
    assert.deepEqual(cluster.call('PreparedQuery.ExecuteRemote', { Query }).Nodes, [])
    for (const name of ['a', 'bb', 'ccc']) instance(cluster, name, {})
    assert.equal(cluster.call('PreparedQuery.ExecuteRemote', { Query, Limit: 2 }).Nodes!.length, 2)
    assert.deepEqual(where(), [])
  })
})

test('a query for very many instances runs in slices', () => {
  const cluster = makeCluster()
  for (let n = 0; n <= CHEAP_ROWS_MAX; n++) instance(cluster, `n${n}`, {})
  create(cluster, aQuery('find', { Service: 'web' }))
  const authorizer: Authorizer = { all: true, allowed: () => true }
  const context = {
    datacenter: 'dc1',
    datacenters: () => [],
    random: seededRandom(1),
    lockDelayed: () => false,
    authorize: () => authorizer,
  }
  const { slices } = preparedQueryMethods['PreparedQuery.Execute']
  const steps = cluster.store.read((txn) => [...slices!(txn, { QueryIDOrName: 'find' }, authorizer, context)])
  assert.ok(steps.length >= 2)
  assert.equal(nodesOf(cluster, 'find').length, CHEAP_ROWS_MAX + 1)
})
