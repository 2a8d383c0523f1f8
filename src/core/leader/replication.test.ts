/** Tests the commands that replicate config entries and intentions to a secondary datacenter. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type ConfigEntry, completeEntry } from '../../model/config-entries/config-entry.ts'
import { type Intention, NO_INTENTION } from '../../model/mesh/intention.ts'
import { configReplication, intentionReplication } from './replication.ts'

function defaults(Name: string, Protocol: string, index: number): ConfigEntry {
  return completeEntry({ Kind: 'service-defaults', Name, Protocol, CreateIndex: index, ModifyIndex: index })
}

function proxies(Config: Record<string, unknown>): ConfigEntry {
  return completeEntry({ Kind: 'proxy-defaults', Name: 'global', Config, CreateIndex: 1, ModifyIndex: 1 })
}

function intention(ID: string, Action: string, ModifyIndex = 1): Intention {
  const names = { SourceNS: 'default', SourceName: 'a', DestinationNS: 'default', DestinationName: 'b' }
  return { ...NO_INTENTION, ...names, ID, Action, Precedence: 9, Hash: Uint8Array.of(1), CreateIndex: 1, ModifyIndex }
}

suite('replication', () => {
  test('deletes removed entries first, upserts changed ones and skips equal ones', () => {
    const own = [defaults('same', 'http', 3), defaults('other', 'http', 4), defaults('gone', 'tcp', 5)]
    const primary = [defaults('same', 'http', 90), defaults('other', 'grpc', 91), defaults('new', 'http2', 92)]
    const commands = configReplication(own, primary, 'dc2')
    assert.deepEqual(
      commands.map(({ type, body }) => [type, 'Op' in body && body.Op, 'Entry' in body && body.Entry]),
      [
        ['ConfigEntry', 'delete', own[2]],
        ['ConfigEntry', 'upsert', primary[1]],
        ['ConfigEntry', 'upsert', primary[2]],
      ],
    )
  })

  test('skips entries up to the replicated index and those with the same hash', () => {
    const differing = (index: number) =>
      configReplication([defaults('a', 'http', 3)], [defaults('a', 'tcp', index)], 'dc2', 50)
    assert.deepEqual([differing(50).length, differing(51).length], [0, 1])
    const hashed = (Hash: bigint, Protocol: string) => ({ ...defaults('a', Protocol, 90), Hash }) as ConfigEntry
    const changes = (one: bigint, other: bigint) =>
      configReplication([hashed(one, 'http')], [hashed(other, 'tcp')], 'dc2').length
    assert.deepEqual([changes(5n, 5n), changes(5n, 6n), changes(0n, 0n)], [0, 1, 1])
  })

  test("leaves a route's status to the local controller", () => {
    const route = (Status: string, ModifyIndex: number) => {
      const Conditions = [{ Type: 'Accepted', Status }]
      return completeEntry({ Kind: 'tcp-route', Name: 'r', ModifyIndex, Status: { Conditions } })
    }
    const [{ body } = assert.fail()] = configReplication([], [route('True', 90)], 'dc2')
    assert.deepEqual(body, { Datacenter: 'dc2', Op: 'upsert', Entry: route('True', 90) })
    assert.deepEqual(configReplication([route('False', 8)], [route('True', 90)], 'dc2'), [])
  })

  test('ignores key order and compares bigints', () => {
    const number = (n: bigint) => proxies({ n })
    assert.deepEqual(configReplication([proxies({ a: 1, b: 2 })], [proxies({ b: 2, a: 1 })], 'dc2'), [])
    assert.equal(configReplication([number(1n)], [number(2n)], 'dc2').length, 1)
  })

  test('matches intentions by ID', () => {
    const own = [intention('1', 'allow'), intention('2', 'allow'), intention('3', 'allow')]
    const primary = [intention('1', 'allow', 70), intention('2', 'deny'), intention('4', 'allow')]
    assert.deepEqual(
      intentionReplication(own, primary, 'dc2').map(({ body }) => 'Op' in body && body.Op),
      ['delete', 'update', 'create'],
    )
  })
})
