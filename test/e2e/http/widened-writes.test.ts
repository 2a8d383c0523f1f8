/** An empty or false value in a request never widens a write, and the ways in which clients say "all" work. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Consul, connect } from '../../../src/api/index.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'

let agent: Agent
let consul: Consul
before(async () => {
  agent = await startTestAgent()
  consul = connect({ address: agent.http })
})
after(() => agent.stop())

async function status(method: string, path: string, body?: unknown): Promise<number> {
  const response = await fetch(`${agent.http}/v1/${path}`, { method, body: JSON.stringify(body) })
  await response.arrayBuffer()
  return response.status
}
const fill = () => Promise.all(['app', 'app/a'].map((key) => consul.kv.put(key, '')))
const keys = async () => (await consul.kv.keys('')).value

test('recurse follows its value', async () => {
  for (const [values, code, left] of [
    [['', '=', '=1', '=true', '=True', '=yes'], 200, []],
    [['=false', '=False', '=0', '=no'], 200, ['app/a']],
    [['=undefined', '=None'], 400, ['app', 'app/a']],
  ] as const) {
    for (const value of values) {
      await fill()
      assert.deepEqual([await status('DELETE', `kv/app?recurse${value}`), await keys()], [code, left], value)
    }
  }
  assert.equal(await status('DELETE', 'kv/?recurse=false'), 400)
  assert.deepEqual([await status('DELETE', 'kv/?recurse='), await keys()], [200, []])
})

test('delete-tree needs a key, which may be empty', async () => {
  await fill()
  for (const Key of [undefined, null])
    assert.equal(await status('PUT', 'txn', [{ KV: { Verb: 'delete-tree', Key } }]), 400)
  assert.equal((await keys()).length, 2)
  assert.deepEqual([await status('PUT', 'txn', [{ KV: { Verb: 'delete-tree', Key: '' } }]), await keys()], [200, []])
})

test('one empty ID does not select the node', async () => {
  const Node = 'db-1'
  await consul.catalog.register({ Node, Address: '127.0.0.2', Service: { Service: 'db' } })
  for (const empty of [{ ServiceID: '' }, { CheckID: '' }, { ServiceID: null }])
    assert.equal(await status('PUT', 'catalog/deregister', { Node, ...empty }), 400)
  const drain = { Node, Reason: 'test', Force: true, DryRun: true }
  for (const empty of [{ ServiceID: '' }, { ServiceName: '' }, { ServiceName: 'db', Node: '' }])
    assert.equal(await status('POST', 'drains', { ...drain, ...empty }), 400)
  assert.equal(await status('POST', 'drains', { ...drain, ServiceName: '', ServiceID: '' }), 200)
  assert.notEqual((await consul.catalog.node(Node)).value, null)
  assert.equal(await status('PUT', 'catalog/deregister', { Node, ServiceID: '', CheckID: '' }), 200)
  assert.equal((await consul.catalog.node(Node)).value, null)
})

test('maintenance for a service does not take out the node', async () => {
  await assert.rejects(consul.agent.maintain({ enable: true, service: '' }), RangeError)
  assert.equal(await status('PUT', 'agent/maintenance?enable=true&service=web'), 400)
  assert.deepEqual(await consul.agent.checks(), {})
})

test('force-leave and join read the values of their switches', async () => {
  for (const path of ['force-leave/x?prune=maybe', 'force-leave/x?wan=maybe', 'join/127.0.0.1:1?wan=maybe'])
    assert.equal(await status('PUT', `agent/${path}`), 400, path)
})

test("another name, or an empty cas, leaves a kind's only entry as it is", async () => {
  const global = { Kind: 'proxy-defaults', Name: 'global' }
  for (const entry of [global, { Kind: 'mesh' }]) assert.equal(await status('PUT', 'config', entry), 200)
  const read = () => Promise.all(['proxy-defaults', 'mesh'].map(async (kind) => (await consul.config.list(kind)).value))
  const stored = await read()
  const changed = { ...global, Config: { protocol: 'http' } }
  await assert.rejects(consul.config.set(JSON.stringify({ ...changed, Name: 'web' })), /only "global" is supported/)
  await assert.rejects(consul.config.set({ Kind: 'service-defaults', Name: '*' }), /not a wildcard/)
  assert.equal(await status('PUT', 'config?cas=', changed), 400)
  for (const path of ['proxy-defaults/', 'proxy-defaults/global?cas=', 'mesh/', 'mesh/web'])
    assert.equal(await status('DELETE', `config/${path}`), 400, path)
  assert.deepEqual(await read(), stored)
  const config_entries = { bootstrap: [{ ...changed, Name: 'web' }] }
  await assert.rejects(
    startTestAgent({ config: { config_entries } }).then((started) => started.stop()),
    /bootstrap\[0\]: invalid name \("web"\)/,
  )
})
