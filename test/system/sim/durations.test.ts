/** All durations of the configuration at once, at each extreme value (durations.suite.ts). */
import { test } from 'node:test'
import { DURATION_KEYS, runWith } from '../../sim/durations.suite.ts'
import { BELOW_A_MILLISECOND, LONG, NOT_POSITIVE } from '../../support/durations.ts'

/** Together, these would keep the agents from finding each other. Each works alone. */
const GOSSIP = /^gossip_|^retry_interval$/
/** Nothing can respond within less than a millisecond. */
const DEADLINES = /^gossip_|^limits\.rpc_handshake_timeout$/
const without = (pattern: RegExp) => DURATION_KEYS.filter((key) => !pattern.test(key))

for (const value of LONG) test(`every duration is ${value}`, () => runWith(without(GOSSIP), value))
test('the durations of gossip are long', async () => {
  for (const key of DURATION_KEYS.filter((each) => GOSSIP.test(each))) await runWith([key], LONG[2])
})
for (const value of NOT_POSITIVE) test(`every duration is ${value}`, () => runWith(DURATION_KEYS, value))
test('every duration is below a millisecond', () => runWith(without(DEADLINES), BELOW_A_MILLISECOND[0]))
