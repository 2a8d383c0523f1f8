/** The node ID at the first and later starts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../base/logging/log.ts'
import { seededRandom } from '../../base/random.ts'
import { findNodeId } from './node-id.ts'

function setUp(machine: string | undefined) {
  const files = new Map<string, Uint8Array>()
  const disk = {
    readFile: async (name: string) => files.get(name),
    writeFile: async (name: string, bytes: Uint8Array) => void files.set(name, bytes),
  }
  const log = makeLog(
    'agent',
    () => {},
    () => 'info',
  )
  const host = { random: seededRandom(1), machineId: () => machine, log }
  const find = (nodeId = '', disableHostNodeId = true, server = false) =>
    findNodeId({ nodeId, dataDir: 'd', disableHostNodeId, server }, host, disk)
  return { files, find }
}

const MACHINE = '3d1219c7-c4c5-404a-aa1f-6d2a48adfda4'

test('a random ID is persisted', async () => {
  const { find } = setUp(MACHINE)
  const id = await find()
  assert.match(id, /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/)
  assert.equal(await find(), id)
  assert.equal(await find('', false), id)
})

test('the host-based ID matches that of Consul 1.8.7', async () => {
  assert.equal(await setUp(MACHINE).find('', false), '333a158e-0d38-e425-ad6a-b7db4732c648')
})

test('a host without a machine ID gets a persistent random one', async () => {
  const { find } = setUp(undefined)
  assert.equal(await find('', false), await find('', false))
})

test('a configured ID overrides and replaces the persisted one', async () => {
  const { find } = setUp(MACHINE)
  await find()
  const wanted = '11111111-2222-3333-4444-555555555555'
  assert.equal(await find(wanted), wanted)
  assert.equal(await find(), wanted)
})

test('an invalid node-id file is an error', async () => {
  const { files, find } = setUp(MACHINE)
  files.set('node-id', Buffer.from('who knows'))
  await assert.rejects(find(), /node-id in d does not hold a node id: who knows/)
})

test('an empty node-id file gives a client agent a new ID, and stops a server', async () => {
  for (const content of ['', '\n', '\0'.repeat(37)]) {
    const { files, find } = setUp(MACHINE)
    files.set('node-id', Buffer.from(content))
    await assert.rejects(find('', true, true), /node-id in d is empty: write this server's ID into it/)
    const id = await find()
    assert.equal(Buffer.from(files.get('node-id')!).toString(), `${id}\n`)
  }
})
