/**
 * Runs the unmodified npm package `consul` against Proconsul, covering every method group and its watches. The results
 * must match those of the same scenario against Consul.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, suite, test } from 'node:test'
import Consul from 'consul'
import type { AgentProcess } from '../../support/process.ts'
import { assertSameSteps, makeMasker, type Pair, type Step, startPair } from './differential.ts'

/** Longer than any step takes. The package itself fails a blocking query that never wakes. */
const TIMEOUT_MS = 180_000

/**
 * A scenario. `step` records a step's value, or the status and message of its error. Step names are keys in the
 * recordings.
 */
type Scenario = (
  consul: Consul,
  step: <T>(name: string, promise: Promise<T>) => Promise<T | undefined>,
) => Promise<void>

async function steps(agent: AgentProcess, scenario: Scenario): Promise<Step[]> {
  const consul = new Consul({ host: '127.0.0.1', port: agent.ports.http })
  const mask = makeMasker(agent)
  const found: Step[] = []
  try {
    await scenario(consul, async (name, promise) => {
      try {
        const value = await promise
        found.push([name, mask(value ?? null)])
        return value
      } catch (error) {
        const { message, statusCode } = error as Error & { statusCode?: number }
        found.push([name, mask({ message, status: statusCode ?? 'no answer' })])
        return undefined
      }
    })
  } finally {
    consul.destroy()
  }
  return found
}

const KV: Scenario = async (consul, step) => {
  await step('set', consul.kv.set('npm/a', 'one'))
  await step('set with flags', consul.kv.set({ key: 'npm/b c/é', value: 'zwei ü', flags: 42 }))
  await step('set bytes', consul.kv.set('npm/bytes', Buffer.from([0, 255, 128])))
  await step('set nothing', consul.kv.set('npm/empty', ''))
  const found = await step('get', consul.kv.get('npm/a'))
  assert.equal(found?.Value, 'one')
  await step('get what has signs', consul.kv.get('npm/b c/é'))
  await step('get raw', consul.kv.get({ key: 'npm/a', raw: true }))
  await step('get none', consul.kv.get('npm/none'))
  await step('get recurse', consul.kv.get({ key: 'npm/', recurse: true }))
  await step('keys', consul.kv.keys('npm/'))
  await step('keys up to a separator', consul.kv.keys({ key: '', separator: '/' }))
  await step('keys none', consul.kv.keys('none/'))
  await step('set with an old index', consul.kv.set({ key: 'npm/a', value: 'no', cas: 1 }))
  assert.equal(
    await step('set with the index', consul.kv.set({ key: 'npm/a', value: 'two', cas: found!.ModifyIndex })),
    true,
  )
  await step('delete with an old index', consul.kv.del({ key: 'npm/a', cas: 1 }))
  await step('delete', consul.kv.del('npm/a'))
  await step('delete recurse', consul.kv.del({ key: 'npm/', recurse: true }))
  await step('all gone', consul.kv.get({ key: 'npm', recurse: true }))
  await step('another datacenter', consul.kv.get({ key: 'a', dc: 'nowhere' }))
  await step('too large', consul.kv.set('npm/large', 'x'.repeat(600_000)))
}

const SESSIONS: Scenario = async (consul, step) => {
  const first = await step(
    'create',
    consul.session.create({ name: 'lock', ttl: '1h', lockdelay: '0s', behavior: 'delete' }),
  )
  const second = await step('create another', consul.session.create())
  await step('info', consul.session.info(first!.ID))
  await step('renew', consul.session.renew(first!.ID))
  const lists = await Promise.all([consul.session.list(), consul.session.node('x')])
  await step('list', Promise.resolve(lists.map((list) => list.length)))
  assert.equal(await step('acquire', consul.kv.set({ key: 'npm/lock', value: 'held', acquire: first!.ID })), true)
  // The package returns undefined when Consul responds with false.
  assert.notEqual(
    await step('acquire again', consul.kv.set({ key: 'npm/lock', value: 'x', acquire: second!.ID })),
    true,
  )
  await step('held', consul.kv.get('npm/lock'))
  await step('release', consul.kv.set({ key: 'npm/lock', value: 'free', release: first!.ID }))
  await step('acquire at last', consul.kv.set({ key: 'npm/lock', value: 'mine', acquire: second!.ID }))
  await step('destroy the holder', consul.session.destroy(second!.ID))
  await step('free again', consul.kv.get('npm/lock'))
  await step('destroy', consul.session.destroy(first!.ID))
  await step('destroy again', consul.session.destroy(first!.ID))
  await step('info of what is gone', consul.session.info(first!.ID))
  await step('renew what is gone', consul.session.renew(first!.ID))
  await step('create with a wrong TTL', consul.session.create({ ttl: '1s' }))
  await step('create on a node that is none', consul.session.create({ node: 'none' }))
}

const AGENT: Scenario = async (consul, step) => {
  const { service, check } = consul.agent
  await step('register', service.register({ name: 'npm-web', tags: ['a', 'b'], port: 80, meta: { k: 'v' } }))
  await step(
    'register with checks',
    service.register({
      name: 'npm-web',
      id: 'npm-web-2',
      address: '10.0.0.2',
      port: 81,
      checks: [{ name: 'beat', ttl: '1h', timeout: '', notes: 'says so' }],
    }),
  )
  await step('services', service.list())
  await step('services filtered', service.list({ filter: 'Port == 81' }))
  await step('register a check', check.register({ name: 'npm-check', ttl: '1h', timeout: '', serviceid: 'npm-web' }))
  await step('pass', check.pass({ id: 'npm-check', note: 'well' }))
  await step('checks', check.list())
  await step('warn', check.warn({ id: 'npm-check', note: 'so-so' }))
  await step('fail', check.fail('npm-check'))
  await step('its state', check.list({ filter: 'CheckID == "npm-check"' }))
  await step('pass what is none', check.pass('none'))
  await step('maintenance of a service', service.maintenance({ id: 'npm-web', enable: true, reason: 'broken' }))
  await step('maintenance of the node', consul.agent.maintenance({ enable: true, reason: 'all of it' }))
  await step('checks in maintenance', check.list({ filter: 'CheckID contains "maint" or CheckID matches "maint"' }))
  await step('maintenance is over', consul.agent.maintenance({ enable: false }))
  await step('of the service too', service.maintenance({ id: 'npm-web', enable: false }))
  await step('maintenance of none', service.maintenance({ id: 'none', enable: true }))
  await step('deregister the check', check.deregister('npm-check'))
  await step('deregister', service.deregister('npm-web'))
  await step('deregister the other', service.deregister('npm-web-2'))
  await step('deregister none', service.deregister('none'))
  await step('nothing is left', service.list())
  await step(
    'members',
    consul.agent.members().then((members) => members.map(({ Name, Status }) => [Name, Status])),
  )
  await step(
    'self',
    consul.agent.self().then((self) => self.Config.NodeName),
  )
  await step('join', consul.agent.join('127.0.0.1:1'))
  await step('reload', consul.agent.reload())
  await step('leader', consul.status.leader())
  await step('peers', consul.status.peers())
}

const CATALOG: Scenario = async (consul, step) => {
  const { catalog, health } = consul
  const node = { node: 'npm-node', address: '10.1.1.1' }
  await step('register', catalog.register({ ...node, service: { service: 'npm-db', tags: ['t'], port: 1 } }))
  await step(
    'register a check',
    catalog.register({
      ...node,
      check: { node: 'npm-node', checkid: 'c', name: 'C', status: 'warning', serviceid: 'npm-db' },
    }),
  )
  await step('datacenters', catalog.datacenters())
  await step('nodes', catalog.node.list({ filter: 'Node == "npm-node"' }))
  // The agent's own services appear and disappear as anti-entropy syncs them.
  await step(
    'services',
    catalog.service.list().then((found: Record<string, string[]>) => found['npm-db']),
  )
  await step('nodes of a service', catalog.service.nodes('npm-db'))
  await step('services of a node', catalog.node.services('npm-node'))
  await step('services of none', catalog.node.services('none'))
  await step('connect', catalog.connect.nodes('npm-db'))
  await step('health of a node', health.node('npm-node'))
  await step('checks', health.checks('npm-db'))
  await step('health of a service', health.service({ service: 'npm-db' }))
  await step('passing alone', health.service({ service: 'npm-db', passing: true }))
  const warnings: Promise<{ Node: string }[]> = health.state('warning')
  await step(
    'state',
    warnings.then((found) => found.filter(({ Node }) => Node === 'npm-node')),
  )
  await step('a filter that is none', health.service({ service: 'npm-db', filter: 'nonsense ==' }))
  await step('deregister', catalog.deregister({ node: 'npm-node' }))
  await step('gone', catalog.service.nodes('npm-db'))
}

const MORE: Scenario = async (consul, step) => {
  await step(
    'transaction',
    consul.transaction.create([
      { KV: { Verb: 'set', Key: 'npm/txn', Value: Buffer.from('v').toString('base64') } },
      { KV: { Verb: 'get', Key: 'npm/txn' } },
    ] as never),
  )
  await step('transaction refused', consul.transaction.create([{ KV: { Verb: 'get', Key: 'npm/none' } }] as never))
  const created = await step(
    'query',
    consul.query.create({ name: 'npm-q', service: { service: 'consul' }, dns: { ttl: '5s' } }),
  )
  await step('query get', consul.query.get(created!.ID))
  await step('query execute', consul.query.execute('npm-q'))
  await step('query explain', consul.query.explain('npm-q'))
  await step('query update', consul.query.update({ query: created!.ID, name: 'npm-r', service: { service: 'none' } }))
  await step('query list', consul.query.list())
  // The package's types omit this method.
  const { destroy } = consul.query as unknown as { destroy(id: string): Promise<void> }
  await step('query destroy', destroy.call(consul.query, created!.ID))
  await step('query execute none', consul.query.execute('npm-q'))
  await step('fire', consul.event.fire('npm-event', 'payload'))
  await step('fire with a filter', consul.event.fire({ name: 'npm-event', payload: 'more', node: 'x' }))
}

const SCENARIOS: Record<string, Scenario> = {
  'the key/value store': KV,
  'sessions and locks': SESSIONS,
  'the agent, its services and checks': AGENT,
  'the catalog and health': CATALOG,
  'transactions, queries and events': MORE,
}

suite('the npm package consul', { timeout: 400_000 }, () => {
  let pair: Pair
  before(async () => {
    pair = await startPair()
  })
  after(() => pair?.stop())

  for (const [name, scenario] of Object.entries(SCENARIOS)) {
    test(name, async () => {
      const [ours, theirs] = await Promise.all(pair.all().map((agent) => steps(agent, scenario)))
      assert.notEqual(ours!.length, 0)
      assertSameSteps(`npm consul, ${name}`, ours!, theirs)
    })
  }

  test('watches report each change once, for keys, deleted keys and services', { timeout: TIMEOUT_MS }, async () => {
    for (const agent of pair.all()) {
      const consul = new Consul({ host: '127.0.0.1', port: agent.ports.http })
      const watches = []
      try {
        const key = consul.watch({ method: consul.kv.get, options: { key: 'npm/watched' }, backoffFactor: 10 })
        const service = consul.watch({ method: consul.health.service, options: { service: 'npm-seen' } })
        watches.push(key, service)
        const keyIsNone = once(key, 'change')
        const serviceIsNone = once(service, 'change')
        assert.equal((await keyIsNone)[0], undefined)
        assert.deepEqual((await serviceIsNone)[0], [])
        for (const value of ['1', '2', '3']) {
          const changed = once(key, 'change')
          await consul.kv.set('npm/watched', value)
          assert.equal((await changed)[0].Value, value)
        }
        const deleted = once(key, 'change')
        await consul.kv.del('npm/watched')
        assert.equal((await deleted)[0], undefined)
        // Removing other services may cause an extra change event with an empty list.
        const seen = new Promise<{ Service: { Port: number } }[]>((done) => {
          service.on('change', (found) => found.length > 0 && done(found))
        })
        await consul.agent.service.register({ name: 'npm-seen', port: 7 })
        assert.equal((await seen)[0]!.Service.Port, 7)
      } finally {
        for (const watch of watches) watch.end()
        consul.destroy()
      }
    }
  })
})
