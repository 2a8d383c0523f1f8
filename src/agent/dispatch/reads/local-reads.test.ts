import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import type { Read } from '../../../core/methods/table.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { NODE_LOOP, SLICE_MS, withScheduler } from '../../../host/scheduler.ts'
import type { QueryOptions } from '../../../model/query.ts'
import { RevocableToken } from '../../acl/resolved-token.ts'
import { dispatchMeters } from '../../telemetry/meters.ts'
import { LocalReads, type LocalReadsDeps } from './local-reads.ts'

const READS = 100

/** Each run of a read takes a millisecond. */
function server() {
  const state = { now: 0, tick: 0, token: new RevocableToken({ ...allowAll, rules: {} }, undefined) }
  const leadership = Promise.withResolvers<void>()
  const soon = (run: () => void) =>
    NODE_LOOP.soon(() => {
      state.tick++
      run()
    })
  const reads = new LocalReads({
    host: withScheduler({ ...NODE_LOOP, now: () => state.now, soon, wake: () => () => {}, random: seededRandom(1) }),
    config: { datacenter: 'dc1', defaultQueryTime: 1e12, maxQueryTime: 1e12 },
    store: makeStore(memoryRows()),
    freshness: {
      needsQuorum: (options: QueryOptions) => options.RequireConsistent,
      age: () => 0,
      withMeta: (found: object) => found,
    },
    verifyLeader: () => leadership.promise,
    resolveToken: () => state.token,
    meters: dispatchMeters(NO_METRICS),
  } as unknown as LocalReadsDeps)
  const ticks: number[] = []
  const definition: Read<'KVS.Get'> = {
    kind: 'read',
    run() {
      state.now++
      ticks.push(state.tick)
      return { Index: 1, Entries: null }
    },
  }
  const start = (options: QueryOptions) =>
    Promise.all(
      Array.from({ length: READS }, (_, n) => reads.call('KVS.Get', definition, { ...options, Key: `${n}` }, {})),
    )
  const mostPerTick = () => Math.max(...Array.from(Map.groupBy(ticks, Number).values(), ({ length }) => length))
  return { state, leadership, ticks, start, mostPerTick }
}

test('the blocking queries of a revoked token run again in time slices', async () => {
  const { state, ticks, start, mostPerTick } = server()
  const replies = start({ MinQueryIndex: 1 })
  assert.equal(ticks.splice(0).length, READS)
  const revoked = state.token
  state.token = new RevocableToken({ ...allowAll, rules: {} }, undefined)
  revoked.revoke()
  await replies
  assert.ok(ticks.length === READS && mostPerTick() <= 2 * SLICE_MS, `${mostPerTick()} in one tick`)
})

test('the reads that one confirmation of leadership releases run in time slices', async () => {
  const { leadership, ticks, start, mostPerTick } = server()
  const replies = start({ RequireConsistent: true })
  leadership.resolve()
  await replies
  assert.ok(ticks.length === READS && mostPerTick() <= 2 * SLICE_MS, `${mostPerTick()} in one tick`)
})
