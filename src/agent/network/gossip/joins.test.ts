/** Tests when an agent signals readiness, and join retries. Joining itself is covered by tests of whole agents. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { JoinConfig } from '../../config/runtime.ts'
import { makeJoins } from './joins.ts'

const QUIET = makeLog(
  'agent',
  () => {},
  () => 'error',
)
const NO_ADDRESSES: JoinConfig = { atStart: [], retry: [], retryIntervalMs: 10, attemptsMax: 0 }

function joins(lan: Partial<JoinConfig>, log = QUIET) {
  const signals: string[] = []
  const attempts: (readonly string[])[] = []
  let reachable = false
  let cutOff = false
  let timers: (() => void)[] = []
  const wake = () => {
    const due = timers
    timers = []
    for (const run of due) run()
  }
  const instance = makeJoins({
    host: {
      now: () => 0,
      date: () => 0,
      random: seededRandom(1),
      wake(_, run) {
        timers.push(run)
        return () => {}
      },
      log,
      ready: () => signals.push('ready'),
    },
    lan: {
      async join(addresses) {
        attempts.push(addresses)
        if (!reachable) throw new Error('nobody is there')
        return 1
      },
    },
    wan: { join: async () => 1 },
    configs: { lan: { ...NO_ADDRESSES, ...lan }, wan: { ...NO_ADDRESSES, atStart: ['w'] } },
    isCutOff: (pool) => pool === 'lan' && cutOff,
    stopAgent: () => signals.push('stopped'),
  })
  const settle = () => new Promise((done) => setImmediate(done))
  return {
    ...instance,
    signals,
    attempts,
    async lose() {
      reachable = false
      cutOff = true
      wake()
      await settle()
    },
    async reach() {
      reachable = true
      wake()
      cutOff = false
      await settle()
    },
    settle,
  }
}

suite('an agent is ready', () => {
  test('immediately if it has no join addresses', async () => {
    const { atStart, signals } = joins({})
    await atStart()
    assert.deepEqual(signals, ['ready'])
  })

  test('once a retry_join succeeds', async () => {
    const { atStart, signals, settle, reach } = joins({ retry: ['a'] })
    await atStart()
    await settle()
    assert.deepEqual(signals, [])
    await reach()
    assert.deepEqual(signals, ['ready'])
  })

  test('once a start_join succeeds', async () => {
    const { atStart, signals, settle, reach } = joins({ atStart: ['a'] })
    await atStart()
    await settle()
    assert.deepEqual(signals, [])
    await reach()
    assert.deepEqual(signals, ['ready'])
  })
})

suite('an agent with join addresses', () => {
  const NAMES = ['server.consul.example']

  test('rejoins by the same names after losing all servers, without an attempt limit', async () => {
    const { atStart, attempts, signals, settle, reach, lose } = joins({ retry: NAMES, attemptsMax: 1 })
    await atStart()
    await settle()
    await reach()
    assert.deepEqual(attempts, [NAMES, NAMES])
    await reach()
    assert.equal(attempts.length, 2)
    for (const times of [3, 4, 5]) {
      await lose()
      assert.equal(attempts.length, times)
    }
    await reach()
    assert.equal(attempts.length, 6)
    assert.deepEqual(signals, ['ready', 'ready'])
  })

  test('does not log credentials', async () => {
    const records: LogRecord[] = []
    const log = makeLog(
      'agent',
      (record) => records.push(record),
      () => 'debug',
    )
    const { atStart, settle } = joins(
      { retry: ['provider=os secret_access_key=s3same tag_key=x'], atStart: ['a token=s3same'] },
      log,
    )
    await atStart()
    await settle()
    assert.match(JSON.stringify(records), /provider=os secret_access_key=hidden/)
    assert.doesNotMatch(JSON.stringify(records), /s3same/)
  })
})
