/**
 * The lists that reuse what they derived from unchanged services equal a full scan, after any command, for any token,
 * and after a restore.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../src/base/slices.ts'
import { DenialTracker } from '../../src/core/acl/denial-tracker.ts'
import { methods } from '../../src/core/methods/index.ts'
import type { FoundOf, Read } from '../../src/core/methods/table.ts'
import { catalogOverview } from '../../src/core/store/catalog/catalog-overview.ts'
import { services } from '../../src/core/store/catalog/catalog-reads.ts'
import { INSTANCE_KINDS, serviceUsage } from '../../src/core/store/catalog/usage.ts'
import type { ReadTxn } from '../../src/core/store/engine/rows.ts'
import { fold, nameStem } from '../../src/core/store/engine/tables.ts'
import type { Store } from '../../src/core/store/store.ts'
import { NO_SERVICE } from '../../src/model/catalog/catalog.ts'
import { NO_CHECK } from '../../src/model/catalog/health.ts'
import { summarizeNodes, summarizeServices } from '../../src/model/catalog/summarize.ts'
import type { Command } from '../../src/model/command.ts'
import type { Args, Method } from '../../src/model/rpc.ts'
import { encodeState, StateReader } from '../../src/wire/archive/snapshot.ts'
import { CommandGenerator } from '../interop/log/fixture.ts'
import { makeCluster } from '../support/cluster.ts'
import { sized } from '../support/gate.ts'
import { initialCommands, MIXTURES } from './watchers/commands.ts'
import { TOKENS } from './watchers/queries.ts'

const SEEDS = Number(process.env.PROCONSUL_SUMMARY_SEEDS ?? sized({ full: 40, gate: 10 }))
const COMMANDS = 80
const NAMES = ['web', 'Web', 'api', 'proxy', 'é', 'web\0x']
const IDS = ['a', 'b', 'c', 'consul']

/** Few names, so that instances are renamed, checks move, and sidecars name the wrong service. */
function crowdedCommand(gen: CommandGenerator): Command {
  const Node = gen.one(['n1', 'N1', 'n2', 'n3'])
  const CheckID = gen.one(['x', 'y', 'z', 'serfHealth', '_node_maintenance'])
  const base = { Datacenter: 'dc1', Node, Address: '10.0.0.1', ...(gen.chance(0.15) && { PeerName: 'west' }) }
  if (gen.chance(0.15))
    return { type: 'Deregister', body: { ...base, ...gen.one([{ CheckID }, { ServiceID: gen.one(IDS) }, {}]) } }
  if (gen.chance(0.5)) {
    const Status = gen.one(['passing', 'warning', 'critical'])
    const Check = { ...NO_CHECK, Node, CheckID, Name: CheckID, Status, ServiceID: gen.one(['', ...IDS]) }
    return { type: 'Register', body: { ...base, Check } }
  }
  const Mode = gen.one(['', 'transparent'] as const)
  const destination = { DestinationServiceName: gen.one(NAMES), DestinationServiceID: gen.one(IDS), Mode }
  const sidecar =
    gen.chance(0.5) && ({ Kind: 'connect-proxy', Proxy: { ...NO_SERVICE.Proxy, ...destination } } as const)
  const Service = { ...NO_SERVICE, ID: gen.one(IDS), Service: gen.one(NAMES), Tags: [gen.one(IDS)], ...sidecar }
  return { type: 'Register', body: { ...base, Service } }
}

function read<M extends Method>(txn: ReadTxn, method: M, args: Partial<Args<M>>, token: string) {
  const authorizer = TOKENS[token]!
  const tracker = new DenialTracker(authorizer)
  const found = (methods[method] as Read<M>).run(txn, args as Args<M>, authorizer.all ? authorizer : tracker)
  return { ...(found as FoundOf<M> & object), denied: tracker.denied }
}

function compareSummaries(txn: ReadTxn, token: string): void {
  const { Nodes, ImportedNodes = [], ...head } = read(txn, 'Internal.ServiceDump', {}, token)
  const Summaries = drain(summarizeServices([...(Nodes ?? []), ...ImportedNodes]))
  assert.deepEqual(read(txn, 'Internal.ServiceDump', { Summarize: 'full' }, token), { ...head, Nodes: null, Summaries })

  const { Dump, ImportedDump = [], Index } = read(txn, 'Internal.NodeDump', {}, token)
  const nodes = read(txn, 'Internal.NodeDump', { Summarize: true }, token)
  assert.deepEqual([nodes.Index, nodes.Summaries], [Index, drain(summarizeNodes([...(Dump ?? []), ...ImportedDump]))])
}

function counts(txn: ReadTxn) {
  return [drain(catalogOverview(txn)), Object.entries(drain(services(txn)).Services)]
}

/** Without the rows of the index table, nothing is reused. */
function uncached(txn: ReadTxn): ReadTxn {
  const get: ReadTxn['get'] = (table, key) => (table === 'index' ? undefined : txn.get(table, key))
  return Object.assign(Object.create(txn), { get })
}

function compareCounts(txn: ReadTxn): void {
  assert.deepEqual(counts(txn), counts(uncached(txn)))
  const rows = [...txn.prefix('services', '')]
  const countOf = (matches: (service: (typeof rows)[number]['Service']) => boolean) =>
    rows.filter(({ Service }) => matches(Service)).length
  assert.deepEqual(serviceUsage(txn).usage, {
    Services: new Set(rows.map(({ Service }) => fold(nameStem(Service.Service)))).size,
    ServiceInstances: rows.length,
    BillableServiceInstances: countOf(({ Kind, Service }) => Kind === '' && Service !== 'consul'),
    Nodes: [...txn.prefix('nodes', '')].length,
    ConnectServiceInstances: {
      ...Object.fromEntries(INSTANCE_KINDS.map((kind) => [kind, countOf(({ Kind }) => Kind === kind)])),
      'connect-native': countOf(({ Connect }) => Connect.Native),
    },
  })
  assert.deepEqual(new Set(Object.keys(drain(services(txn)).Services)), new Set(rows.map((row) => row.Service.Service)))
  const total = drain(catalogOverview(txn)).Checks?.reduce((sum, { Total }) => sum + Total, 0)
  assert.equal(total ?? 0, [...txn.prefix('checks', '')].length)
}

/** @returns a function that restores the current state */
function save(store: Store): () => void {
  const { rows, applied } = store.snapshot()
  const chunks = Array.from(encodeState(rows, applied), (chunk) => Uint8Array.from(chunk))
  rows.release()
  return () =>
    store.restore(store.applied, (txn) => {
      const reader = new StateReader(txn)
      for (const chunk of chunks) reader.push(chunk)
      reader.finish()
    })
}

test('summaries, counts and tags equal those of a full scan', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const gen = new CommandGenerator(seed, '1.16.4')
    const { store } = makeCluster({ applied: 1 })
    gen.index = store.applied + 1
    for (const command of initialCommands(gen)) store.apply(gen.index++, command)
    let restore = save(store)
    for (let step = 0; step < COMMANDS; step++) {
      const mixture = MIXTURES[seed % MIXTURES.length]!
      store.apply(gen.index, gen.chance(0.75) ? crowdedCommand(gen) : store.read((txn) => gen.one(mixture)(gen, txn)))
      gen.index += 1
      if (gen.chance(0.1)) restore = save(store)
      if (gen.chance(0.04)) restore()
      if (gen.chance(0.2)) continue
      store.read((txn) => {
        for (const token of Object.keys(TOKENS)) compareSummaries(txn, token)
        compareCounts(txn)
      })
    }
  }
})
