/** What a restore or a new primary datacenter replaces can be restored from a copy. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { Datacenter, inDatacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const headers = { 'x-consul-token': ROOT }

async function save(at: Machine): Promise<Uint8Array> {
  const chunks = []
  for await (const chunk of (await at.request('/v1/snapshot', { headers })).chunks) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** @returns what the response says of the previous state */
async function restore(at: Machine, body: Uint8Array): Promise<string> {
  const response = await at.request('/v1/snapshot', { method: 'PUT', body, headers })
  assert.equal(response.status, 200)
  return decodeURI(response.header('x-consul-previous-state') ?? '')
}

async function copiesOf({ disk: { smallFiles } }: Machine, folder: string): Promise<Uint8Array[]> {
  const names = await smallFiles.listFiles(folder)
  return Promise.all(names.map(async (name) => (await smallFiles.readFile(`${folder}/${name}`))!))
}

test('the state from before a wrong restore outlasts further attempts', () =>
  inDatacenter(3, async (dc) => {
    const leader = await dc.leader()
    const wrong = await save(dc.client)
    await dc.json('PUT /v1/kv/precious', 'value')
    const notice = await restore(dc.client, wrong)
    const [first] = await leader.disk.smallFiles.listFiles('before-restore')
    assert.ok(notice.endsWith(`/before-restore/${first} on server ${leader.name}`), notice)
    for (let attempt = 0; attempt < 9; attempt++) await restore(dc.client, wrong)
    assert.equal(await dc.send('GET /v1/kv/precious?raw'), '404')
    const copies = await copiesOf(leader, 'before-restore')
    assert.equal(copies.length, 8)
    await restore(dc.client, copies[0]!)
    assert.equal(await dc.send('GET /v1/kv/precious?raw'), '200 value')
  }))

test('a disk without room for the copy does not block a restore', () =>
  inDatacenter(1, async (dc) => {
    await dc.json('PUT /v1/kv/precious', 'value')
    const backup = await save(dc.client)
    await dc.json('DELETE /v1/kv/precious')
    dc.servers[0]!.disk.refusesArchives = true
    assert.match(await restore(dc.client, backup), /could not be saved \(no space left/)
    assert.equal(await dc.send('GET /v1/kv/precious?raw'), '200 value')
  }))

for (const [request, content] of [
  ['DELETE /v1/kv/?recurse', ''],
  ['PUT /v1/txn', Array(2).fill({ KV: { Verb: 'delete-tree', Key: '' } })],
] as const) {
  test(`the keys that ${request} deletes all at once are saved`, () =>
    inDatacenter(1, async (dc) => {
      const count = async () => (await copiesOf(dc.servers[0]!, 'before-wipe')).length
      await dc.json('PUT /v1/kv/precious', 'value')
      await dc.json('DELETE /v1/kv/other/?recurse')
      assert.doesNotMatch(await dc.send(request, content, { token: 'unknown' }), /^200/)
      await dc.sleep(1000)
      assert.equal(await count(), 0)
      for (let wipes = 0; wipes < 2; wipes++) {
        await dc.json(request, content)
        await dc.sleep(70_000)
      }
      assert.deepEqual([await dc.send('GET /v1/kv/precious?raw'), await count()], ['404', 1])
      await restore(dc.client, (await copiesOf(dc.servers[0]!, 'before-wipe'))[0]!)
      assert.equal(await dc.send('GET /v1/kv/precious?raw'), '200 value')
      for (const Key of ['second', 'third']) {
        await dc.json(`PUT /v1/kv/${Key}`, 'value')
        await dc.json(request, content)
        await dc.sleep(1000)
      }
      assert.equal(await count(), 3)
    }))
}

test('a loop of wipes does not push out the copy with the keys', () =>
  inDatacenter(1, async (dc) => {
    async function wipe(times: number): Promise<void> {
      for (let i = 0; i < times; i++) {
        await dc.json('PUT /v1/kv/scratch', 'value')
        await dc.json('DELETE /v1/kv/?recurse')
        await dc.sleep(1000)
      }
    }
    await wipe(3)
    const precious = randomBytes(10_000).toString('hex')
    await dc.json('PUT /v1/kv/precious', precious)
    await wipe(10)
    const copies = await copiesOf(dc.servers[0]!, 'before-wipe')
    assert.equal(copies.length, 9)
    await restore(dc.client, copies[3]!)
    assert.ok((await dc.send('GET /v1/kv/precious?raw')).includes(precious))
  }))

const OWN_DATA = {
  policy: ['PUT /v1/acl/policy', { Name: 'own' }, 'GET /v1/acl/policy/name/own'],
  'config entry': ['PUT /v1/config', { Kind: 'service-defaults', Name: 'own' }, 'GET /v1/config/service-defaults/own'],
} as const

for (const [what, [write, content, read]] of Object.entries(OWN_DATA)) {
  test(`a datacenter that becomes a secondary keeps a copy with its own ${what}`, () =>
    runIn(new Datacenter(1, { shared: { connect: { enabled: false } } }), async (dc) => {
      const tokens = { initial_management: ROOT, agent: ROOT, replication: ROOT }
      const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens }
      const at = dc.add('dc2', { server: true, bootstrap: true, datacenter: 'dc2', retry_join: [], acl })
      await at.start()
      await dc.until('its own data', async () => /^200 /.test(await dc.send(write, content, { at })))
      const logged: string[] = []
      dc.onLog = (_, { message }) => logged.push(message)
      const hasOwn = async () => /^200 /.test(await dc.send(read, '', { at }))

      await at.handOver({ primary_datacenter: 'dc1', retry_join_wan: ['192.0.2.1'] })
      await dc.until('the replication', async () => /^404 /.test(await dc.send(read, '', { at })))
      assert.ok(logged.includes('saved the state before the replication'))
      const copies = await copiesOf(at, 'before-replication')
      assert.equal(copies.length, 1)

      // Neither a routine deletion nor a restart is a reason for another.
      await dc.sleep(120_000)
      await dc.json('PUT /v1/config', { Kind: 'service-defaults', Name: 'kept', Protocol: 'http' })
      const { ID } = await dc.json<{ ID: string }>('PUT /v1/acl/policy', { Name: 'brief' })
      await dc.sleep(5000)
      await dc.json(`DELETE /v1/acl/policy/${ID}`)
      await dc.sleep(5000)
      await at.handOver()
      await dc.sleep(30_000)
      assert.deepEqual(await copiesOf(at, 'before-replication'), copies)

      await at.handOver({ primary_datacenter: 'dc2' })
      await dc.until('a write', async () => (await dc.send('PUT /v1/kv/a', '', { at })) === '200 true')
      await restore(at, copies[0]!)
      assert.ok(await hasOwn())
    }))
}
