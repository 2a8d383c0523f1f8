/** The bound of the index of SRV targets. The DNS tests cover its answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Answer, Answers } from './answers.ts'
import type { Grant } from './grants.ts'
import { Targets } from './targets.ts'

const grant = { digest: 'token' } as Grant

function answerOf(service: string, nodes: number) {
  const query = { method: 'Health.ServiceNodes', datacenter: 'dc1', subject: service, variant: '' }
  const Nodes = Array.from({ length: nodes }, (_, n) => ({ Node: { Node: `${service}-${n}` } }))
  return { grant, query, result: { Nodes } } as unknown as Answer
}

test('a full index starts over, and an answer that is served again is found again', () => {
  const answers = {
    web: answerOf('web', 1),
    db: answerOf('db', 10_000),
    big: answerOf('big', 40_000),
    api: answerOf('api', 1),
  }
  const held = { get: (_: unknown, subject: keyof typeof answers) => answers[subject] } as unknown as Answers
  const targets = new Targets()
  const found = () => Object.keys(answers).filter((name) => targets.find(held, grant, 'dc1', `${name}-0`))
  for (const answer of [answers.web, answers.db, answers.big]) targets.add(answer)
  assert.deepEqual(found(), ['web', 'db', 'big'])
  targets.add(answers.api)
  assert.deepEqual(found(), ['api'])
  targets.add(answers.web)
  assert.deepEqual(found(), ['web', 'api'])
})
