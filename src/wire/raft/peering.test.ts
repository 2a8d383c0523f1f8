/** Applies the recorded log of two peered Consul clusters, and checks that the state matches theirs after each step. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { makeStore, type Store } from '../../core/store/store.ts'
import type { Resource } from '../../model/cluster/resource.ts'
import type { Command, Result } from '../../model/command.ts'
import type { Peering, PeeringSecretsRequest } from '../../model/peering/peering.ts'
import { Reader, Writer } from '../msgpack/msgpack.ts'
import type { Codec } from '../schema.ts'
import { peeringRecord, peeringSecretsRecord, resourceRecord, trustBundleRecord } from '../structs/peering.ts'
import { decodeCommand, encodeCommand } from './command.ts'

const RECORDED: Record<string, string> = JSON.parse(
  readFileSync(new URL('testdata/peering-1.16.4.json', import.meta.url), 'utf8'),
)
const recorded = (name: string) => Buffer.from(RECORDED[name]!, 'hex')
const command = (name: string) => decodeCommand(recorded(name)) as Command
const DONE: Result = { kind: 'done' }

function setUp() {
  const store = makeStore(memoryRows())
  const apply = (index: number, input: string | Command) =>
    store.apply(index, typeof input === 'string' ? command(input) : input).result
  const assertFails = (index: number, input: Command, message: RegExp) => {
    const result = apply(index, input)
    assert.match(result.kind === 'failed' ? result.message : result.kind, message)
  }
  return { store, apply, fails: assertFails }
}

const all = (store: Store, table: 'peerings' | 'peering-secrets' | 'peering-trust-bundles' | 'resources') =>
  store.read((txn: ReadTxn) => [...txn.prefix(table, '')])

/** Encodes a row as a snapshot record: the type byte, then the row. */
function encodeRecord<T>(type: number, codec: Codec<T>, row: unknown): string {
  const w = new Writer()
  w.byte(type)
  codec.write(w, row as T)
  return Buffer.from(w.take()).toString('hex')
}

suite('peerings in the log', () => {
  test('recorded commands and records re-encode to the same bytes', () => {
    const codecs: Record<number, Codec<unknown>> = {
      35: peeringRecord,
      38: trustBundleRecord,
      40: peeringSecretsRecord,
      42: resourceRecord,
    }
    for (const name of Object.keys(RECORDED)) {
      const bytes = recorded(name)
      if (name.startsWith('record-')) {
        const codec = codecs[bytes[0]!]!
        const row = codec.read(new Reader(bytes, 1))
        assert.equal(encodeRecord(bytes[0]!, codec, row), RECORDED[name], name)
      } else assert.equal(Buffer.from(encodeCommand(command(name))).toString('hex'), RECORDED[name], name)
    }
  })

  test('the accepting cluster creates, establishes, marks for deletion and deletes a peering', () => {
    const { store, apply } = setUp()
    assert.deepEqual(apply(40, '35-PeeringWrite-token'), DONE)
    const [created] = all(store, 'peerings') as Peering[]
    assert.deepEqual([created?.Name, created?.State, created?.CreateIndex, created?.ModifyIndex], ['b', 1, 40, 40])
    assert.deepEqual(apply(41, '40-PeeringSecrets-exchange'), DONE)
    assert.deepEqual(apply(42, '35-PeeringWrite-active'), DONE)
    assert.equal(
      encodeRecord(40, peeringSecretsRecord, all(store, 'peering-secrets')[0]),
      RECORDED['record-40-PeeringSecrets'],
    )
    assert.deepEqual(apply(43, '38-TrustBundleWrite'), DONE)
    assert.equal(
      encodeRecord(38, trustBundleRecord, all(store, 'peering-trust-bundles')[0]),
      RECORDED['record-38-TrustBundle'],
    )
    const [withTrustBundle] = all(store, 'peerings') as Peering[]
    assert.deepEqual(
      [withTrustBundle?.PeerCAPems?.length, withTrustBundle?.Remote?.Datacenter, withTrustBundle?.ModifyIndex],
      [1, 'dc2', 43],
    )
    assert.deepEqual(apply(44, '35-PeeringWrite-deleting'), DONE)
    assert.deepEqual([all(store, 'peering-secrets'), (all(store, 'peerings') as Peering[])[0]?.State], [[], 5])
    assert.deepEqual(apply(45, '39-TrustBundleDelete'), DONE)
    assert.deepEqual(apply(46, '36-PeeringDelete'), DONE)
    assert.deepEqual([all(store, 'peerings'), all(store, 'peering-trust-bundles')], [[], []])
    assert.deepEqual(
      store.read((txn) => ['peering', 'peering-trust-bundles'].map((name) => txn.tableIndex(name))),
      [46, 45],
    )
  })

  test('the dialing cluster records that its peer terminated the peering', () => {
    const { store, apply } = setUp()
    assert.deepEqual(apply(19, '35-PeeringWrite-establish'), DONE)
    const [secrets] = all(store, 'peering-secrets')
    assert.deepEqual(apply(28, '37-PeeringTerminateByID'), DONE)
    const [terminated] = all(store, 'peerings') as Peering[]
    assert.deepEqual([terminated?.State, terminated?.CreateIndex, terminated?.ModifyIndex], [6, 19, 28])
    assert.deepEqual(all(store, 'peering-secrets'), [secrets])
  })

  test("invalid commands fail with Consul's errors and change nothing", () => {
    const { store, apply, fails: assertFails } = setUp()
    const write = (change: Partial<Peering>, SecretsRequest: PeeringSecretsRequest | null = null): Command => {
      const { body } = command('35-PeeringWrite-token') as Extract<Command, { type: 'PeeringWrite' }>
      return { type: 'PeeringWrite', body: { Peering: { ...body.Peering!, ...change }, SecretsRequest } }
    }
    const ID = '688e9199-1431-a147-b00c-05598d39c368'
    const DeletedAt = { Seconds: 1, Nanos: 0 }
    assertFails(1, { type: 'PeeringWrite', body: { Peering: null, SecretsRequest: null } }, /Missing Peering ID/)
    assertFails(2, write({ Name: '' }), /Missing Peering Name/)
    assertFails(3, write({ State: 5 }), /Missing deletion time/)
    assertFails(4, write({ DeletedAt }), /Unexpected state .*: UNDEFINED/)
    assertFails(5, write({ DeletedAt, State: 5 }), /cannot create a new peering marked for deletion/)
    assertFails(6, command('38-TrustBundleWrite'), /unknown peering b/)
    assertFails(7, command('40-PeeringSecrets-exchange'), /unknown peering/)
    assert.deepEqual(all(store, 'peerings'), [])
    assert.deepEqual(apply(8, '35-PeeringWrite-token'), DONE)
    const tables = () => [all(store, 'peerings'), all(store, 'peering-secrets')]
    const before = tables()
    assertFails(9, write({ ID }), /with the name "b" and a different ID/)
    assertFails(10, write({ Name: 'c' }), /a different name/)
    assertFails(11, write({ PeerServerAddresses: ['x'] }), /from false to true/)
    assertFails(12, command('36-PeeringDelete'), /without first marking for deletion/)
    // The token's own secret is already in use.
    assertFails(13, command('35-PeeringWrite-token'), /already in use/)
    assertFails(14, command('35-PeeringWrite-active'), /invalid pending stream secret/)
    assert.deepEqual(tables(), before)
    assert.deepEqual(apply(15, '40-PeeringSecrets-exchange'), DONE)
    assertFails(16, command('40-PeeringSecrets-exchange'), /already in use/)
    assert.deepEqual(apply(17, '35-PeeringWrite-deleting'), DONE)
    assert.deepEqual(apply(18, '35-PeeringWrite-deleting'), DONE)
    assertFails(19, write({}), /marked for deletion/)
    assertFails(20, command('38-TrustBundleWrite'), /marked for deletion/)
  })
})

test('resource writes and deletes require the current version', () => {
  const { store, apply, fails: assertFails } = setUp()
  const write = command('42-Resource-write') as Extract<Command, { type: 'Resource' }>
  const { Resource } = write.body.Write!
  const changed = (change: Partial<Resource>): Command => ({
    type: 'Resource',
    body: { ...write.body, Write: { Resource: { ...Resource!, ...change } } },
  })
  assertFails(31, changed({ Version: '7' }), /CAS operation failed/)
  assert.deepEqual(apply(34, write), DONE)
  assert.deepEqual(all(store, 'resources'), [{ ...Resource, Version: '34' }])
  assertFails(35, write, /CAS operation failed/)
  assertFails(36, changed({ Version: '34', ID: { ...Resource!.ID!, Uid: 'other' } }), /given uid/)
  assert.deepEqual(apply(37, '42-Resource-delete'), DONE)
  assert.deepEqual(apply(38, '42-Resource-delete'), DONE)
  assert.deepEqual(all(store, 'resources'), [])
  assertFails(39, { type: 'Resource', body: { Type: 9, Write: null, Delete: null } }, /unexpected request type/)
})
