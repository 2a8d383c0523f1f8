/** Tests how the comparison describes a failing check that the history has not shown. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../base/slices.ts'
import { memoryRows } from '../store/engine/memory.ts'
import { makeStore } from '../store/store.ts'
import { sampleCheck } from '../store/testing/samples.ts'
import { Comparison, type Knowledge } from './comparison.ts'
import type { Heard } from './ledger.ts'
import { subjectKey } from './subjects.ts'

const CHECK = sampleCheck('n1', 'disk', { Status: 'critical' })

/** @returns the previous and the present status in each event of the check */
function transitions(hasGap: boolean, heardOf?: string): string[][] {
  const store = makeStore(memoryRows())
  store.apply(1, { type: 'Register', body: { Node: 'n1', Address: '10.0.0.1', Check: CHECK } })
  const entry = { ...CHECK, condition: heardOf, state: 'open' } as unknown as Heard
  const known: Knowledge = {
    debouncer: { failing: new Map(), isUnsettled: () => false },
    heard: new Map(heardOf === undefined ? [] : [[subjectKey(CHECK), entry]]),
    inventory: new Map(),
    removed: new Set(),
    hasGap,
  }
  return store.read((rows) => {
    const comparison = new Comparison({ rows, applied: 1 }, known, { date: () => 0, redact: (text) => text })
    drain(comparison.run())
    return comparison.events.flatMap(({ CheckID, Previous, Status }) => (CheckID === '' ? [] : [[Previous, Status]]))
  })
}

test('a failure is news only if it may have begun in a gap, and the receiver has not heard of it', () => {
  assert.deepEqual(transitions(false), [['critical', 'critical']])
  assert.deepEqual(transitions(true), [['', 'critical']])
  assert.deepEqual(transitions(true, 'warning'), [['', 'critical']])
  assert.deepEqual(transitions(true, 'critical'), [['critical', 'critical']])
})
