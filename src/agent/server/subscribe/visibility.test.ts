import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { seesAllByRules, seesSame, visibilityOf } from './visibility.ts'

const NODES = rule('node', '*', 'read')
const SERVICES = rule('service', '*', 'read')
const subject = (peer: string) => ({ peer }) as Parameters<typeof visibilityOf>[1]

test('only a token that reads all nodes and all services sees everything, here or imported', () => {
  const reader = tokenWith(NODES + SERVICES)
  const exceptions = [rule('node', 'n1', 'deny'), rule('service', 'web', 'deny')].map((each) => NODES + SERVICES + each)
  for (const rules of [NODES + SERVICES, NODES, SERVICES, ...exceptions]) {
    const token = tokenWith(rules)
    const found = ['', 'east'].flatMap((peer) => [
      visibilityOf(token, subject(peer)).allows?.('n1', 'web') ?? true,
      seesSame(reader, token, subject(peer)),
      seesSame(token, reader, subject(peer)),
    ])
    assert.deepEqual(new Set([...found, seesAllByRules(token)]), new Set([rules === NODES + SERVICES]), rules)
  }
})
