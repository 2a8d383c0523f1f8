/** Tests config entry replication with filtered results, restores and token changes. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { Registry } from '../../../base/metrics/metrics.ts'
import { tokenOfLegacy } from '../../../core/store/acl/acl.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import type { Command } from '../../../model/command.ts'
import type { ConfigEntry, ServiceDefaults } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { replicationDuty } from './replication.ts'

const entry = (Name: string) => ({ Kind: 'service-defaults', Name, Protocol: 'http' }) as unknown as ConfigEntry

function setup() {
  const store = makeStore(memoryRows())
  const records: LogRecord[] = []
  const asked: { args: Record<string, unknown>; answer(reply: object): void }[] = []
  const state = { token: 'first' }
  let index = 0
  async function propose(command: Command) {
    if (command.type === 'ConfigEntry' && command.body.Entry?.Name === 'a-large') throw new ConsulError('memory-full')
    return store.apply(++index, command)
  }
  const duty = replicationDuty({
    config: { datacenter: 'dc2', primaryDatacenter: 'dc1' },
    host: {
      now: () => 0,
      wake: () => () => {},
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
    },
    store,
    caller: {
      call: (method: string, args: Record<string, unknown>) =>
        new Promise((answer) => {
          if (method === 'ConfigEntry.ListAll') asked.push({ args, answer: answer as never })
        }),
    } as unknown as Caller,
    propose,
    token: () => state.token,
    olderServer: () => undefined,
    copies: { beforeReplication: async () => {} },
    log: makeLog(
      'agent',
      (record) => records.push(record),
      () => 'warn',
    ),
  })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    duty,
    state,
    store,
    records,
    asked,
    async answer(names: string[], overrides: object = {}) {
      asked.shift()!.answer({ Index: 5, Entries: names.map(entry), ...overrides })
      await settle()
    },
    entries: () => store.read((txn) => [...txn.prefix('config-entries', '')]),
    names: () => store.read((txn) => [...txn.prefix('config-entries', '')]).map(({ Name }) => Name),
  }
}

suite('config entry replication', () => {
  test('succeeds for an entry with a 64-bit hash', async () => {
    const { duty, records, answer, names } = setup()
    duty.start()
    await answer([], { Entries: [{ ...entry('a'), Hash: 2n ** 63n }] })
    assert.deepEqual([names(), records], [['a'], []])
    duty.stop()
  })

  test('goes on after an entry that is refused at the memory limit, and reports it', async () => {
    const { duty, records, answer, names } = setup()
    duty.start()
    await answer(['a-large', 'b'])
    assert.deepEqual(names(), ['b'])
    assert.match(records[0]!.message, /will retry/)
    duty.stop()
  })

  test('applies additions and deletions, but deletes nothing when results are filtered by ACLs', async () => {
    const { duty, records, answer, names } = setup()
    duty.start()
    await answer(['a', 'b'])
    assert.deepEqual(names(), ['a', 'b'])
    await answer(['c'], { ResultsFilteredByACLs: true })
    assert.deepEqual(names(), ['a', 'b', 'c'])
    assert.match(records[0]!.message, /cannot read all config entries/)
    await answer(['c'])
    assert.deepEqual(names(), ['c'])
    duty.stop()
  })

  test('detects a restore in the primary, even if a later write raised the index again', async () => {
    const { duty, answer, entries } = setup()
    const web = (Protocol: string, ModifyIndex: number) => ({ ...entry('web'), Protocol, ModifyIndex })
    duty.start()
    await answer([], { Index: 9, Entries: [web('grpc', 9)] })
    await answer([], { Index: 12, Entries: [web('http', 4), { ...entry('x'), ModifyIndex: 12 }] })
    assert.equal((entries()[0] as ServiceDefaults).Protocol, 'http')
    duty.stop()
  })

  test('detects a rollback in the primary that has given an entry the same index again', async () => {
    const { duty, answer, entries } = setup()
    const web = (Protocol: string) => ({ ...entry('web'), Protocol, ModifyIndex: 9 })
    duty.start()
    await answer([], { Index: 9, Entries: [web('grpc')] })
    await answer([], { Index: 9, Entries: [web('http')] })
    assert.equal((entries()[0] as ServiceDefaults).Protocol, 'http')
    duty.stop()
  })

  test('writes and deletes entries that depend on each other, in whatever order they come', async () => {
    const { duty, answer, names } = setup()
    const router = { Kind: 'service-router', Name: 'web', Routes: null }
    duty.start()
    await answer([], { Entries: [router, entry('web')] })
    assert.deepEqual(names(), ['web', 'web'])
    await answer([], { Index: 6 })
    assert.deepEqual(names(), [])
    duty.stop()
  })

  const speaking = (Protocol: string, ...names: string[]) =>
    names.map((name) => ({ ...entry(name), Protocol, Destination: null, ModifyIndex: 9 }))
  const splitter = (Name: string, ...services: string[]) => ({
    Kind: 'service-splitter',
    Name,
    Splits: services.map((Service) => ({ Service, Weight: 100 / services.length, ServiceSubset: '', Namespace: '' })),
  })
  const ingress = (Protocol: string) => ({
    Kind: 'ingress-gateway',
    Name: 'edge',
    Listeners: [{ Port: 80, Protocol, Services: [{ Name: 'a', Hosts: null }] }],
    ModifyIndex: 9,
  })
  const protocols = (entries: ConfigEntry[]) =>
    entries.flatMap((each) => (each.Kind === 'service-defaults' ? each.Protocol : []))

  test('changes the protocol of services that a splitter joins, and rewrites no other entry', async () => {
    const { duty, answer, entries, records } = setup()
    const same = [splitter('a', 'a', 'b'), ...speaking('http', 'c', 'd'), splitter('c', 'c', 'd')]
    duty.start()
    await answer([], { Entries: [...speaking('http', 'a', 'b'), ...same] })
    const unrelated = entries().at(-1)
    await answer([], { Index: 9, Entries: [...speaking('grpc', 'a', 'b'), ...same] })
    assert.deepEqual(records, [])
    assert.deepEqual(protocols(entries()), ['grpc', 'grpc', 'http', 'http'])
    assert.equal(entries().length, 6)
    assert.equal(entries().at(-1), unrelated)
    duty.stop()
  })

  test('changes the protocol of a service together with that of its ingress listener', async () => {
    const { duty, answer, entries, records } = setup()
    duty.start()
    await answer([], { Entries: [ingress('http'), ...speaking('http', 'a')] })
    await answer([], { Index: 9, Entries: [ingress('grpc'), ...speaking('grpc', 'a')] })
    assert.deepEqual(records, [])
    assert.deepEqual(protocols(entries()), ['grpc'])
    assert.match(JSON.stringify(entries()[0]), /"Port":80,"Protocol":"grpc"/)
    duty.stop()
  })

  test('deletes no splitter that it could not write again', async () => {
    const { duty, answer, entries, records } = setup()
    duty.start()
    await answer([], { Entries: [...speaking('http', 'a', 'b'), splitter('a', 'a', 'b')] })
    const before = entries()
    await answer([], { Index: 9, Entries: [...speaking('tcp', 'a', 'b'), splitter('a', 'a', 'b')] })
    assert.match(records[0]!.message, /replication of config entries failed/)
    assert.deepEqual(entries(), before)
    duty.stop()
  })

  test('does not read with a local token, which the primary would take for the anonymous one', async () => {
    const { duty, store, asked, records } = setup()
    const legacy = { ID: 'first', Name: '', Type: '', Rules: '', CreateIndex: 0, ModifyIndex: 0 }
    const local = { ...tokenOfLegacy(legacy), AccessorID: 'a', Local: true }
    store.apply(1, { type: 'ACLTokenSet', body: { Tokens: [local] } } as Command)
    duty.start()
    await new Promise(setImmediate)
    assert.equal(asked.length, 0)
    assert.match(JSON.stringify(records[0]), /is a local token/)
    duty.stop()
  })

  test("reads only from the primary's leader", () => {
    const { duty, asked } = setup()
    duty.start()
    assert.deepEqual([asked[0]!.args.AllowStale, asked[0]!.args.RequireConsistent], [false, true])
    duty.stop()
  })

  test('restarts with a new token', () => {
    const { duty, state, asked } = setup()
    duty.restart()
    assert.equal(asked.length, 0)
    duty.start()
    state.token = 'second'
    duty.restart()
    assert.deepEqual(
      asked.map(({ args }) => args.Token),
      ['first', 'second'],
    )
    duty.stop()
  })
})
