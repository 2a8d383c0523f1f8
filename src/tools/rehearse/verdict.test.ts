/** What the report says about documented differences. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INTENDED_DIFFERENCES } from '../../model/intended-differences.ts'
import { Tally } from './tally.ts'
import { formatVerdict, verdictOf } from './verdict.ts'

test('the report names each documented difference, and explains those that change a result', () => {
  const tally = new Tally()
  tally.documented.set(INTENDED_DIFFERENCES.missingSoa.what, 7).set(INTENDED_DIFFERENCES.txtQuestions.what, 1)
  const agent = { product: 'Consul', release: '1.16.4', isServer: true }
  const versions = { Consul: '1.16.4', Proconsul: '0.5.0' }
  const verdict = verdictOf({ tally, features: [], versions, agent, index: 1, liveBytes: 0 }, false)
  const expected = `Documented differences that change a result:
  1 answer: DNS: TXT questions for a service or prepared query
    Consul: get addresses too
    Proconsul: get only TXT records
Documented differences in form only:
  7 answers: DNS: no records of the requested type
`
  assert.ok(formatVerdict(verdict, (_, text) => text).includes(expected))
})
