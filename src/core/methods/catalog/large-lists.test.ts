/** What lists of a large catalog cost, counted in rows read and permissions checked. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { type Authorizer, allowAll } from '../../acl/authorizer.ts'
import { memoryRows } from '../../store/engine/memory.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { CHEAP_ROWS_MAX } from '../../store/engine/slices.ts'
import { makeStore } from '../../store/store.ts'
import { sampleCheck, sampleNode, sampleQuery, sampleService } from '../../store/testing/samples.ts'
import { methods } from '../index.ts'
import type { QueryContext, Read } from '../table.ts'
import { preparedQueryMethods } from './prepared-query.ts'

const INSTANCES = 6 * CHEAP_ROWS_MAX

function catalog(nodes: number, names: number) {
  const store = makeStore(memoryRows())
  const register = (i: number, Port = 80) => {
    const [Node, ID] = [`n${i % nodes}`, `i${i}`]
    const Service = { ...sampleService(Node, `s${i % names}`, ID).Service, Port }
    const Check = sampleCheck(Node, ID, { ServiceID: ID, Name: 'alive' })
    store.apply(store.applied + 1, {
      type: 'Register',
      body: { Datacenter: 'dc1', Node, Address: '10.0.0.1', Service, Check },
    })
  }
  for (let i = 0; i < INSTANCES; i++) register(i)
  const Coord = (i: number) => ({ Vec: [(i * 7) % 13], Error: 0, Adjustment: 0, Height: 0 })
  const body = Array.from({ length: nodes }, (_, i) => ({ Node: `n${i}`, Segment: '', Coord: Coord(i) }))
  store.apply(store.applied + 1, { type: 'CoordinateBatchUpdate', body })

  /** @returns the work of each slice */
  function measure<M extends Method>(method: M, args: Partial<Args<M>>, hidden?: string): number[] {
    const slices = [0]
    const count = () => slices.push(slices.pop()! + 1)
    function* counted<T>(rows: Iterable<T>): Iterable<T> {
      for (const row of rows) {
        count()
        yield row
      }
    }
    const allowed: Authorizer['allowed'] = (_, access, name) => {
      count()
      return access !== 'read-all' && name !== hidden
    }
    store.read((txn) => {
      const ranges: Pick<ReadTxn, 'prefix' | 'by'> = {
        prefix: (...range) => counted(txn.prefix(...range)),
        by: (...range) => counted(txn.by(...range)),
      }
      const { slices: start, run } = methods[method] as Read<M>
      const call = [
        Object.assign(Object.create(txn), ranges),
        args as Args<M>,
        hidden ? { all: false, allowed } : allowAll,
      ] as const
      if (start === undefined) return void run(...call)
      for (const _ of start(...call)) slices.push(0)
    })
    return slices
  }
  return { register, measure }
}

const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b)

test('after a change, summaries and counts read only the changed service and the nodes', () => {
  const { register, measure } = catalog(500, 100)
  const lists = [
    () => measure('Internal.ServiceDump', { Summarize: 'brief' }),
    () => measure('Internal.ServiceDump', { Summarize: 'full' }, 's1'),
    () => measure('Internal.NodeDump', { Summarize: true }),
    () => measure('Internal.CatalogOverview', {}),
    () => measure('Catalog.ListServices', {}),
    () => measure('Operator.Usage', {}),
  ]
  for (const [at, list] of lists.entries()) {
    list()
    register(at, 81)
    assert.ok(sum(list()) < INSTANCES / 8, String(list))
  }
})

test('no slice of a list covers one large service, or one large node', () => {
  const { measure } = catalog(2, 1)
  const Source = { Node: 'n0' }
  const lists = [
    () => measure('Health.ServiceNodes', { ServiceName: 's0', Source }, 'x'),
    () => measure('Health.ServiceNodes', { ServiceName: 's0', TagFilter: true, ServiceTags: ['a'] }, 'x'),
    () => measure('Health.ChecksInState', { State: 'any', Source }, 'x'),
    () => measure('Catalog.ServiceNodes', { ServiceName: 's0', Source }, 'x'),
    () => measure('Catalog.ServiceNodes', { ServiceAddress: '10.0.0.2' }),
    () => measure('Catalog.ListServices', { Filter: 'ServicePort == 80' }, 'x'),
    () => measure('Catalog.NodeServices', { Node: 'n0' }, 'x'),
    () => measure('Catalog.NodeServiceList', { Node: 'n0' }, 'x'),
    () => measure('Internal.NodeInfo', { Node: 'n0' }, 'x'),
    () => measure('Internal.NodeDump', {}, 'x'),
    () => measure('Internal.ServiceDump', {}, 'x'),
    () => measure('Internal.ServiceDump', { Summarize: 'full' }, 'n1'),
  ]
  // An instance takes up to two rows or permissions in each of two steps that may share a slice.
  for (const list of lists) assert.ok(Math.max(...list()) <= 4.5 * CHEAP_ROWS_MAX, `${list}: ${Math.max(...list())}`)
})

test('the node with an address, and the configuration of many upstreams, are looked up in slices', () => {
  const rows = memoryRows()
  rows.write((txn) => {
    for (let i = 0; i < INSTANCES; i++) txn.put('nodes', sampleNode(`n${i}`))
    txn.put('prepared-queries', sampleQuery('5e0ff3d2-0000-1111-2222-333344445555', 'q'))
  })
  const context = { datacenter: 'dc1', random: seededRandom(1), authorize: () => allowAll } as Partial<QueryContext>
  const near = { QueryIDOrName: 'q', Source: { Node: '_ip', Ip: '192.0.2.1' } }
  const Upstreams = Array.from({ length: INSTANCES }, (_, n) => `s${n}`)
  const UpstreamServiceNames = Upstreams.map((Name) => ({ ServiceName: { Name }, Peer: '' }))
  const resolve = methods['ConfigEntry.ResolveServiceConfig'] as Read<'ConfigEntry.ResolveServiceConfig'>
  rows.read((txn) => {
    for (const slices of [
      preparedQueryMethods['PreparedQuery.Execute'].slices!(txn, near, allowAll, context as QueryContext),
      resolve.slices!(txn, { Name: 'web', Upstreams }, allowAll),
      resolve.slices!(txn, { Name: 'web', UpstreamServiceNames }, allowAll),
    ])
      assert.ok([...slices].length >= INSTANCES / CHEAP_ROWS_MAX)
  })
})
