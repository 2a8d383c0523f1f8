/** Tests how each kind of reply is corrected. test/sim/own-instances.test.ts uses whole agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ownState } from '../../core/local/own-state.ts'
import { type CheckEntry, LocalState } from '../../core/local/state.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import type { Method } from '../../model/rpc.ts'
import type { ReplySource } from '../../serve/own-instances.ts'
import { ownInstances } from './own-instances.ts'

const META = { Index: 7, LastContact: 0, KnownLeader: true }
const service = (Tags = ['primary', 'blue']) => ({ ID: 'db', Service: 'db', Tags })
const check = (Status = 'passing', more = {}) => ({
  Node: 'own',
  CheckID: 'c',
  ServiceID: 'db',
  ServiceTags: ['primary', 'blue'],
  Status,
  Output: '',
  ...more,
})
const instance = (Status = 'passing', Node = 'own') => ({ Node: { Node }, Service: service(), Checks: [check(Status)] })
const HEALTH = { Nodes: [instance(), instance('passing', 'other')] }
const OTHER = { Nodes: [HEALTH.Nodes[1]] }
const PRIMARY = { TagFilter: true, ServiceTags: ['PRIMARY'] }

/** An agent whose one service is at first as the replies describe it. */
function makeAgent() {
  const state = new LocalState()
  let revision = 0
  const own = ownInstances({ datacenter: 'dc1', nodeName: 'own', own: ownState(state, () => revision) })
  const agent = {
    state,
    register(Tags?: string[], more = {}, deleted = false) {
      state.setService('db', { service: { ...service(Tags), ...more } as NodeService, token: '', deleted })
      revision++
      return agent
    },
    report(Status: string, more = {}) {
      const row = check(Status, more)
      state.setCheck(row.CheckID, {
        check: row,
        run: { ...NO_CHECK_SETTINGS, TTL: 1e9 },
        hasResult: true,
        deleted: false,
      } as CheckEntry)
      revision++
      return agent
    },
    read<R extends object>(method: Method, found: R, args = {}, from: ReplySource = 'cache', onlyPassing = false): R {
      const reply = own.correct(method, args as never, { ...META, ...found } as never, from, onlyPassing) as never
      return Object.fromEntries(Object.keys(found).map((field) => [field, reply[field]])) as R
    },
  }
  return agent.register().report('passing')
}

test('an instance that fails is left out where it would count as healthy', () => {
  const inMaintenance = makeAgent().report('critical', { CheckID: '_node_maintenance', ServiceID: '' })
  for (const agent of [makeAgent().report('critical'), inMaintenance]) {
    assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH), OTHER)
    assert.deepEqual(agent.read('PreparedQuery.Execute', HEALTH), OTHER)
  }
  const warning = makeAgent().report('warning')
  assert.deepEqual(warning.read('Health.ServiceNodes', HEALTH), HEALTH)
  assert.deepEqual(warning.read('Health.ServiceNodes', HEALTH, {}, 'cache', true), OTHER)
})

test('a failure that the result shows stays in it, for failing open, unless the tag is lost too', () => {
  const shown = { Nodes: [instance('critical')] }
  const agent = makeAgent().report('critical')
  for (const method of ['Health.ServiceNodes', 'PreparedQuery.Execute'] as const)
    assert.deepEqual(agent.read(method, shown), shown)
  assert.deepEqual(agent.register(['blue']).read('Health.ServiceNodes', shown, PRIMARY), { Nodes: [] })
})

test('good news changes nothing, and a check without a first result is no news', () => {
  const shown = { Nodes: [instance('critical')] }
  assert.equal(makeAgent().register(['primary', 'blue', 'new']).read('Health.ServiceNodes', shown).Nodes, shown.Nodes)
  const started = makeAgent().report('critical')
  started.state.restoredChecks.add('c')
  assert.deepEqual(started.read('Health.ServiceNodes', HEALTH), HEALTH)
})

test('a lost tag removes the instance from what may ask for it, and is removed from all else', () => {
  const agent = makeAgent().register(['BLUE'])
  for (const args of [PRIMARY, { Filter: 'primary in Service.Tags' }])
    assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH, args), OTHER)
  assert.deepEqual(agent.read('PreparedQuery.Execute', HEALTH), OTHER)
  const [row] = agent.read('Health.ServiceNodes', HEALTH, { TagFilter: true, ServiceTag: 'blue' }).Nodes
  assert.deepEqual([row!.Service.Tags, row!.Checks[0]!.ServiceTags], [['blue'], ['blue']])
  const catalog = { ServiceNodes: [{ Node: 'own', ServiceID: 'db', ServiceTags: ['primary', 'blue'] }] }
  assert.deepEqual(agent.read('Catalog.ServiceNodes', catalog).ServiceNodes[0]!.ServiceTags, ['blue'])
  assert.deepEqual(agent.read('Catalog.ServiceNodes', catalog, PRIMARY).ServiceNodes, [])
  const node = { NodeServices: { Node: { Node: 'own' }, Services: { db: service() } } }
  assert.deepEqual(agent.read('Catalog.NodeServices', node).NodeServices.Services, { db: service(['blue']) })
})

test('a lost tag that is no role stays in a result that may or may not depend on it', () => {
  const agent = makeAgent().register(['primary'])
  assert.deepEqual(agent.read('PreparedQuery.Execute', HEALTH), HEALTH)
  assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH, { TagFilter: true, ServiceTag: 'blue' }), OTHER)
})

test("an unknown instance stays if the agent's token would leave it in the catalog, unless it was the agent's", () => {
  const old = { ...HEALTH, KnownLeader: false }
  const agent = makeAgent()
  agent.state.removesUnknownRows = false
  agent.state.services.delete('db')
  assert.deepEqual(agent.report('passing').read('Health.ServiceNodes', old).Nodes, HEALTH.Nodes)
  agent.register().state.dropService('db')
  assert.deepEqual(agent.read('Health.ServiceNodes', old).Nodes, OTHER.Nodes)
})

test("with enable_tag_override the catalog's tags count, unless the agent's are newer", () => {
  const agent = makeAgent().register([], { EnableTagOverride: true })
  assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH, PRIMARY), HEALTH)
  agent.state.retagged.add('db')
  assert.deepEqual(agent.report('passing').read('Health.ServiceNodes', HEALTH, PRIMARY), OTHER)
})

test('a deregistered instance is left out, and an unknown one only from a result that may be old', () => {
  const agent = makeAgent().register(undefined, {}, true)
  const list = { NodeServices: { Node: { Node: 'own' }, Services: [service()] } }
  assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH), OTHER)
  assert.deepEqual(agent.read('Catalog.NodeServiceList', list).NodeServices.Services, [])
  assert.deepEqual(agent.read('Health.ServiceChecks', { HealthChecks: [check()] }), { HealthChecks: [] })
  agent.state.dropService('db')
  assert.deepEqual(agent.report('passing').read('Health.ServiceNodes', HEALTH), HEALTH)
  for (const meta of [{ KnownLeader: false }, { LastContact: 6e9 }])
    assert.deepEqual(agent.read('Health.ServiceNodes', { ...HEALTH, ...meta }).Nodes, OTHER.Nodes)
})

test('a list of checks shows the failure, or loses the check if it was selected by its status', () => {
  const agent = makeAgent().report('critical')
  const passing = { HealthChecks: [check()] }
  assert.deepEqual(agent.read('Health.NodeChecks', passing), { HealthChecks: [check('critical')] })
  assert.deepEqual(agent.read('Health.ChecksInState', passing, { State: 'passing' }), { HealthChecks: [] })
})

test('a server with a leader is believed, and so is any result about a namesake elsewhere', () => {
  const agent = makeAgent().report('critical')
  assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH, {}, 'call'), HEALTH)
  assert.deepEqual(agent.read('Health.ServiceNodes', { ...HEALTH, streamed: true }, {}, 'call').Nodes, OTHER.Nodes)
  for (const args of [{ Datacenter: 'dc2' }, { PeerName: 'p' }])
    assert.deepEqual(agent.read('Health.ServiceNodes', HEALTH, args), HEALTH)
  assert.deepEqual(agent.read('PreparedQuery.Execute', { ...HEALTH, Datacenter: 'dc2' }).Nodes, HEALTH.Nodes)
})

test('a correction is made once per change', () => {
  const agent = makeAgent().report('critical')
  const read = () => agent.read('Health.ServiceNodes', HEALTH).Nodes
  assert.equal(read(), read())
  agent.report('passing')
  assert.equal(read(), HEALTH.Nodes)
})
