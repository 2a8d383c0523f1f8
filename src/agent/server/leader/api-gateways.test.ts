/** Tests the API gateway controller on a real store. test/interop/mesh compares its results with Consul's. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { storedEntry } from '../../../core/store/mesh/config-entry.ts'
import { makeStore } from '../../../core/store/store.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { Command } from '../../../model/command.ts'
import {
  type ConfigEntry,
  type ConfigEntryRequest,
  type ConfigKind,
  completeEntry,
  type EntryOf,
} from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import { msOf } from '../../../model/time.ts'
import { Writer } from '../../../wire/msgpack/msgpack.ts'
import { encodeCommand } from '../../../wire/raft/command.ts'
import { apiGatewayDuty } from './api-gateways.ts'

const EDGE = completeEntry({
  Kind: 'api-gateway',
  Name: 'edge',
  Listeners: [{ Name: 'raw', Port: 81, Protocol: 'tcp' }],
})
const route = (Name: string, service: string) =>
  completeEntry({
    Kind: 'tcp-route',
    Name,
    Parents: [{ Kind: 'api-gateway', Name: 'edge' }],
    Services: [{ Name: service }],
  })
const reference = (Name: string) => ({ Kind: 'tcp-route', Name, SectionName: '' })

function leader({ enabled = true } = {}) {
  const store = makeStore(memoryRows())
  const apply = (command: Command) => store.apply(store.applied + 1, command)
  const due = new Set<() => void>()
  const state = { date: 1000, olderServer: undefined as string | undefined, beforeWrite: (_: Command) => {} }
  let writes: string[] = []
  const duty = apiGatewayDuty({
    config: { datacenter: 'dc1', connect: { enabled } },
    host: withScheduler({
      now: () => 0,
      date: () => state.date,
      soon: (run) => due.add(run),
      wake(_: number, run: () => void) {
        due.add(run)
        return () => due.delete(run)
      },
    }),
    store,
    async propose(command) {
      state.beforeWrite(command)
      const { Op, Entry } = command.body as ConfigEntryRequest
      writes.push(`${Op} ${Entry.Kind}/${Entry.Name}`)
      return apply(command)
    },
    olderServer: () => state.olderServer,
    log: makeLog(
      'agent',
      () => {},
      () => 'error',
    ),
  })
  duty.start()
  return {
    duty,
    state,
    due,
    apply,
    write: (Entry: ConfigEntry, Op: ConfigEntryRequest['Op'] = 'upsert') =>
      apply({ type: 'ConfigEntry', body: { Op, Entry } }),
    read: <K extends ConfigKind>(Kind: K, Name: string) =>
      store.read((txn) => storedEntry(txn, { Kind, Name })) as EntryOf<K>,
    /** Runs the controller until it is idle, and returns its writes. */
    async settle(): Promise<string[]> {
      writes = []
      for (const run of due) {
        due.delete(run)
        run()
        await new Promise((done) => setImmediate(done))
      }
      return writes
    },
  }
}

test('writes each entry once, the binding first, and deletes the binding with its gateway', async () => {
  const { write, read, settle } = leader()
  write(route('one', 'db'))
  write(EDGE)
  assert.deepEqual(await settle(), [
    'upsert-cas bound-api-gateway/edge',
    'upsert-with-status-cas tcp-route/one',
    'upsert-with-status-cas api-gateway/edge',
  ])
  assert.deepEqual(read('bound-api-gateway', 'edge').Services, { db: [reference('one')] })

  write(route('one', 'cache'))
  assert.deepEqual(await settle(), ['upsert-cas bound-api-gateway/edge'])
  assert.deepEqual(read('bound-api-gateway', 'edge').Services, { cache: [reference('one')] })

  write(EDGE, 'delete')
  assert.deepEqual(await settle(), ['delete-cas bound-api-gateway/edge', 'upsert-with-status-cas tcp-route/one'])
})

test('a binding that is refused at the memory limit holds up no later batch', async () => {
  const { write, read, settle, state, duty } = leader()
  write(EDGE)
  for (let i = 0; i < 40; i++) write({ ...EDGE, Name: `edge-${i}` })
  const refused = new Set<string>()
  state.beforeWrite = ({ body }) => {
    const { Kind, Name } = (body as ConfigEntryRequest).Entry
    if (Kind !== 'bound-api-gateway') return
    if (refused.has(Name)) duty.stop()
    refused.add(Name)
    throw new ConsulError('memory-full')
  }
  await settle()
  assert.equal(refused.size, 41)
  assert.ok(read('api-gateway', 'edge').Status.Conditions?.length)
})

test('only a condition that changes gets a new transition time', async () => {
  const { write, read, settle, state } = leader()
  write(EDGE)
  write(route('one', 'db'))
  await settle()
  state.date = 2000
  write(route('two', 'db'))
  await settle()
  const conditions = read('api-gateway', 'edge').Status.Conditions!
  assert.deepEqual(
    conditions.map(({ Type, Status, LastTransitionTime }) => `${Type} ${Status} ${msOf(LastTransitionTime!)}`),
    ['Accepted True 1000', 'Conflicted True 2000', 'ResolvedRefs True 1000'],
  )
})

test('accepts the order in which a Consul leader wrote routes and conditions', async () => {
  const { write, read, settle, duty } = leader()
  for (const entry of [EDGE, route('one', 'db'), route('two', 'db')]) write(entry)
  await settle()
  duty.stop()
  const Routes = [reference('two'), reference('one')]
  const Listeners = [{ Name: 'raw', Routes, Certificates: [] }]
  write({ ...read('bound-api-gateway', 'edge'), Listeners, Services: { db: Routes } })
  const gateway = read('api-gateway', 'edge')
  write({ ...gateway, Status: { Conditions: gateway.Status.Conditions!.toReversed() } }, 'upsert-with-status-cas')
  duty.start()
  assert.deepEqual(await settle(), [])
})

test("does not overwrite a user's concurrent change", async () => {
  const { write, read, settle, state } = leader()
  write(route('one', 'db'))
  state.beforeWrite = () => {
    state.beforeWrite = () => {}
    write(route('one', 'cache'))
  }
  await settle()
  const { Services, Status } = read('tcp-route', 'one')
  assert.deepEqual([Services, Status.Conditions?.length], [[{ Name: 'cache' }], 2])
})

test('retries after a failed proposal, and handles more routes than fit a time slice', async () => {
  const { write, read, settle, state } = leader()
  write(EDGE)
  for (let n = 0; n < 100; n++) write(route(`r${n}`, 'db'))
  state.beforeWrite = () => {
    state.beforeWrite = () => {}
    throw new Error('no quorum')
  }
  assert.equal((await settle()).length, 102)
  assert.equal(read('bound-api-gateway', 'edge').Listeners![0]!.Routes!.length, 100)
})

test('writes nothing until an older server has left', async () => {
  const { write, settle, state, duty } = leader()
  state.olderServer = 'old'
  write(EDGE)
  assert.deepEqual(await settle(), [])
  state.olderServer = undefined
  duty.recheck()
  assert.equal((await settle()).length, 2)
})

test('is not woken by other commits, as a follower, or without the mesh', async () => {
  const { write, settle, apply, due, duty } = leader()
  await settle()
  apply({ type: 'Register', body: { Node: 'n', Address: '10.0.0.1' } })
  duty.recheck()
  assert.equal(due.size, 0)
  duty.stop()
  write(EDGE)
  assert.equal(due.size, 0)
  assert.equal(leader({ enabled: false }).due.size, 0)
})

test('its writes are encoded before they are proposed, since a status may be long', async (t) => {
  const { write, settle, state } = leader()
  const text = t.mock.method(Writer.prototype, 'text')
  const encoded: number[] = []
  state.beforeWrite = (command) => {
    text.mock.resetCalls()
    encodeCommand(command)
    encoded.push(text.mock.callCount())
  }
  write(EDGE)
  await settle()
  assert.deepEqual(encoded, [0, 0])
})
