/** What `consul snapshot restore` sends and says, with and without `-copy`, for a peered cluster of Consul's. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import type { Consul } from '../api/index.ts'
import { describeTakeover, turnIntoCopy } from '../core/store/copy.ts'
import { memoryRows } from '../core/store/engine/memory.ts'
import { writableCatalogOf } from '../core/store/peering/imported.ts'
import { sampleNode, sampleService } from '../core/store/testing/samples.ts'
import { readArchive } from '../wire/archive/archive.ts'
import { StateReader } from '../wire/archive/snapshot.ts'
import { archiveToRestore } from './snapshot-copy.ts'

const PEERED = readFileSync(new URL('../wire/archive/testdata/snapshot-peered.tar.gz', import.meta.url))

async function restore(file: Buffer, { copy = false, id = 'another' }) {
  const lines: string[] = []
  const consul = { agent: { members: async () => [{ Tags: { role: 'consul', id } }] } } as unknown as Consul
  const chunks = Readable.from([file.subarray(0, 100), file.subarray(100)])
  const sent = await buffer(await archiveToRestore({ err: (line) => void lines.push(line) }, consul, { copy }, chunks))
  return { sent, said: lines.join('\n') }
}

async function load(file: Buffer) {
  const { txn } = memoryRows().replace()
  const reader = new StateReader(txn)
  return { txn, meta: await readArchive(Readable.from([file]), (bytes) => reader.push(bytes)) }
}

test("only another cluster's snapshot gets a warning, and it is sent unchanged", async () => {
  const { sent, said } = await restore(PEERED, {})
  assert.ok(sent.equals(PEERED))
  assert.match(said, /^Warning: the snapshot is from another cluster.*peerings with .*mesh CA .*-copy/s)
  const { id } = (await load(PEERED)).meta.configuration.servers[0]!
  assert.equal((await restore(PEERED, { id })).said, '')
})

test("another datacenter's own snapshot gets no warning", async () => {
  const { id } = (await load(PEERED)).meta.configuration.servers[0]!
  const raftServers = async ({ datacenter }: { datacenter: string }) => [{ ID: datacenter === 'dc2' ? id : 'another' }]
  const consul = { agent: { members: async () => [] }, operator: { raftServers } } as unknown as Consul
  for (const datacenter of ['dc2', 'dc3']) {
    const lines: string[] = []
    const io = { err: (line: string) => void lines.push(line) }
    await buffer(await archiveToRestore(io, consul, { datacenter }, Readable.from([PEERED])))
    assert.equal(lines.length > 0, datacenter === 'dc3')
  }
})

test('at a terminal, a takeover needs a yes or a silence, and nothing else is asked about', async () => {
  const { id } = (await load(PEERED)).meta.configuration.servers[0]!
  async function answering(answer: string | undefined, { file = PEERED, server = 'another' } = {}) {
    const consul = { agent: { members: async () => [{ Tags: { role: 'consul', id: server } }] } } as unknown as Consul
    const confirmation = { reopen: async () => Readable.from([file]), ask: async () => answer }
    return buffer(await archiveToRestore({ err() {} }, consul, {}, Readable.from([file]), confirmation))
  }
  for (const answer of ['', 'n']) await assert.rejects(answering(answer), /nothing was restored/)
  for (const answer of ['y', undefined]) assert.ok((await answering(answer)).equals(PEERED))
  assert.ok((await answering('n', { server: id })).equals(PEERED))
  assert.equal((await answering('n', { file: PEERED.subarray(0, -20) })).length, PEERED.length - 20)
})

test('a copy has the data, and nothing to take over', async () => {
  const { sent, said } = await restore(PEERED, { copy: true })
  const [original, copy] = [await load(PEERED), await load(sent)]
  assert.deepEqual([said, describeTakeover(copy.txn), copy.meta.id], ['', [], original.meta.id])
  for (const table of ['kvs', 'services', 'acl-tokens', 'config-entries'] as const) {
    assert.deepEqual([...copy.txn.prefix(table, '')], [...original.txn.prefix(table, '')])
  }
  for (const table of ['peering-secrets', 'ca-provider-state', 'ca-roots'] as const) {
    assert.notDeepEqual([...original.txn.prefix(table, '')], [], table)
    assert.deepEqual([...copy.txn.prefix(table, '')], [])
  }
})

test('a copy has no imported services', () => {
  const { txn } = memoryRows().replace()
  const [imported, { Node, Service }] = [writableCatalogOf(txn, 'peer'), sampleService('n', 'db')]
  imported.put('nodes', sampleNode('n', { PeerName: 'peer' }))
  imported.put('services', { Node, Service: { ...Service, PeerName: 'peer' } })
  const count = () => [...imported.prefix('nodes', ''), ...imported.by('services-by-name', '')].length
  assert.equal(count(), 2)
  turnIntoCopy(txn)
  assert.equal(count(), 0)
})

test('a damaged file is left to the servers, but never becomes a copy', async () => {
  for (const file of [PEERED.subarray(0, -20), Buffer.alloc(1 << 20, 1)]) {
    assert.deepEqual(await restore(file, {}), { sent: file, said: '' })
    await assert.rejects(restore(file, { copy: true }), /failed to decompress/)
  }
})
