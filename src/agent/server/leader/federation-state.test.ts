/** Tests publishing, replicating and pruning federation states in a primary and a secondary datacenter. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { Registry } from '../../../base/metrics/metrics.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { federationStates } from '../../../core/store/mesh/federation-state.ts'
import { makeStore } from '../../../core/store/store.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Command } from '../../../model/command.ts'
import type { FederationState } from '../../../model/mesh/federation-state.ts'
import type { Caller } from '../../../model/rpc.ts'
import { federationDuty } from './federation-state.ts'

const stateOf = (Datacenter: string, ModifyIndex: number, seconds = 1): FederationState => ({
  Datacenter,
  MeshGateways: null,
  UpdatedAt: { seconds, nanos: 0, offsetMin: null, offsetSec: 0 },
  PrimaryModifyIndex: ModifyIndex,
  CreateIndex: ModifyIndex,
  ModifyIndex,
})

const gateway = (Address: string, ModifyIndex = 1) =>
  ({
    Node: { ID: '', Node: 'n', Address, Datacenter: 'dc2', TaggedAddresses: null, Meta: null, ModifyIndex },
    Service: { ID: 'gw', Service: 'gw', Weights: { Passing: 1, Warning: 1 }, Connect: { SidecarService: null } },
    Checks: [],
  }) as unknown as CheckServiceNode

function setup(datacenter: string, federationSyncMs = 0, now = () => 0) {
  const store = makeStore(memoryRows())
  /** Pending calls by method. */
  const waiting = new Map<string, ((reply: object) => void)[]>()
  const applied: FederationState[] = []
  const proposed: string[] = []
  /** Scheduled timers. */
  const later: (() => void)[] = []
  let index = 0
  const duty = federationDuty({
    config: { datacenter, primaryDatacenter: 'dc1', federationSyncMs },
    host: {
      now,
      date: () => 5_000,
      wake(_at, run) {
        later.push(run)
        return () => {}
      },
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
    },
    store,
    caller: {
      call(method: string, args: { State: FederationState }) {
        if (method === 'FederationState.Apply') {
          applied.push(args.State)
          return Promise.resolve(true)
        }
        return new Promise((answer) => waiting.set(method, [...(waiting.get(method) ?? []), answer]))
      },
    } as unknown as Pick<Caller, 'call'>,
    async propose(command: Command) {
      const { Op, State } = command.body as { Op: string; State: FederationState }
      proposed.push(`${Op} ${State.Datacenter}`)
      return store.apply(++index, command)
    },
    token: () => '',
    internalToken: '',
    log: makeLog(
      'agent',
      () => {},
      () => 'error',
    ),
  })
  return {
    duty,
    applied,
    proposed,
    later,
    write: (State: FederationState) => store.apply(++index, { type: 'FederationState', body: { Op: 'upsert', State } }),
    states: () => store.read((txn) => federationStates(txn).States),
    async respond(method: string, reply: object) {
      waiting.get(method)!.shift()!(Array.isArray(reply) ? reply : { Index: 5, ...reply })
      await new Promise((done) => setImmediate(done))
    },
  }
}

suite('federation states', () => {
  test('the primary writes its gateways once, and again when they change', async () => {
    const { duty, proposed, states, respond } = setup('dc1')
    duty.start()
    await respond('Internal.ServiceDump', { Nodes: null })
    assert.deepEqual(proposed, ['upsert dc1'])
    await respond('FederationState.Get', { State: states()[0] })
    await respond('Internal.ServiceDump', { Nodes: [] })
    assert.equal(proposed.length, 1)
    await respond('Internal.ServiceDump', { Nodes: [gateway('10.0.0.1')] })
    await respond('Internal.ServiceDump', { Nodes: [gateway('10.0.0.1', 9)] })
    assert.equal(proposed.length, 2)
    await respond('Internal.ServiceDump', { Nodes: [gateway('10.0.0.2')] })
    assert.equal(states()[0]!.MeshGateways![0]!.Node.Address, '10.0.0.2')
    duty.stop()
  })

  test('changes within the minimum interval are written together after it', async () => {
    let now = 0
    const { duty, proposed, states, later, respond } = setup('dc1', 5_000, () => now)
    duty.start()
    for (const last of [1, 2, 3]) await respond('Internal.ServiceDump', { Nodes: [gateway(`10.0.0.${last}`)] })
    assert.equal(proposed.length, 1)
    now = 5_000
    for (const run of later.slice(1)) run()
    await new Promise((done) => setImmediate(done))
    assert.deepEqual([proposed.length, states()[0]!.MeshGateways![0]!.Node.Address], [2, '10.0.0.3'])
    duty.stop()
  })

  test("a secondary publishes its gateways once and replicates the primary's states", async () => {
    const { duty, applied, proposed, states, respond } = setup('dc2')
    duty.start()
    await respond('Internal.ServiceDump', { Nodes: [gateway('10.0.0.1')] })
    await respond('FederationState.Get', { State: null })
    assert.equal(applied.length, 1)
    assert.deepEqual(proposed, [])
    const own = { ...stateOf('dc2', 8), MeshGateways: applied[0]!.MeshGateways }
    const all = [stateOf('dc1', 7), own, stateOf('dc3', 9)]
    await respond('FederationState.List', { States: all })
    assert.deepEqual(proposed.splice(0), ['upsert dc1', 'upsert dc2', 'upsert dc3'])
    assert.deepEqual(
      states().map(({ PrimaryModifyIndex }) => PrimaryModifyIndex),
      [7, 8, 9],
    )
    await respond('FederationState.Get', { State: states()[1] })
    await respond('FederationState.List', { States: all })
    assert.deepEqual([applied.length, proposed], [1, []])
    // The primary was rebuilt: the same index now has different content.
    await respond('FederationState.List', { States: [stateOf('dc1', 7, 2), own] })
    assert.deepEqual(proposed, ['delete dc3', 'upsert dc1'])
    duty.stop()
  })

  test('the primary prunes datacenters that have left', async () => {
    const { duty, later, states, respond, write } = setup('dc1')
    for (const datacenter of ['dc1', 'dc2', 'dc3']) write(stateOf(datacenter, 1))
    duty.start()
    later.shift()!()
    await respond('Catalog.ListDatacenters', ['dc1', 'dc3'])
    assert.deepEqual(
      states().map(({ Datacenter }) => Datacenter),
      ['dc1', 'dc3'],
    )
    assert.equal(later.length, 1)
    duty.stop()
  })
})
