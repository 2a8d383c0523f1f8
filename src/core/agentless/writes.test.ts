import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { MonitorContext, MonitorEffect, Watched } from './messages.ts'
import { Writes } from './writes.ts'

function setUp() {
  const effects: MonitorEffect[] = []
  const context = { settings: { datacenter: 'dc1' }, emit: (effect) => void effects.push(effect) } as MonitorContext
  let lastId = 0
  const writes = new Writes(context, () => ++lastId)
  return {
    writes,
    add(key: string, ticket?: number) {
      const watched = { key, check: { CheckID: key, Status: 'passing', Output: '' } as HealthCheck } as Watched
      writes.add(watched, { kind: 'status', status: 'critical', output: '' }, ticket)
    },
    /** @returns the checks of each new proposal. Their IDs count from 1. */
    flush(): string[][] {
      writes.flush()
      return effects.splice(0).flatMap((effect) => {
        if (effect.kind !== 'propose' || effect.command.type !== 'Txn') return []
        return [effect.command.body.Ops!.map(({ Check }) => Check!.Check.CheckID)]
      })
    },
  }
}

test('a write that has failed by the conflict of another shares its next batch with no new one', () => {
  const { writes, add, flush } = setUp()
  for (const key of ['stopped', 'contended-1', 'contended-2']) add(key)
  assert.deepEqual(flush(), [['stopped', 'contended-1', 'contended-2']])
  add('contended-3')
  writes.settle(1, [1])
  assert.deepEqual(flush(), [['stopped', 'contended-2'], ['contended-3']])
  writes.settle(2, [1])
  add('contended-1')
  assert.deepEqual(flush(), [['stopped'], ['contended-1']])
})

test('it is still dropped if someone writes its check before it is proposed again', () => {
  const { writes, add, flush } = setUp()
  for (const key of ['registered', 'contended']) add(key)
  flush()
  writes.settle(1, [1])
  writes.cancel('registered')
  assert.deepEqual(flush(), [])
})

test('the writes for which renewals wait overtake a backlog, but take only every other batch', () => {
  const { writes, add, flush } = setUp()
  for (let n = 0; n < 1_000; n++) add(`backlog-${n}`)
  for (let n = 0; n < 1_000; n++) add(`awaited-${n}`, n)
  const firsts = () => flush().map(([first]) => first)
  assert.deepEqual(firsts(), ['awaited-0', 'backlog-0', 'awaited-64', 'backlog-64'])
  for (const [id, next] of ['awaited-128', 'backlog-128'].entries()) {
    writes.settle(id + 1, [])
    assert.deepEqual(firsts(), [next])
  }
})
