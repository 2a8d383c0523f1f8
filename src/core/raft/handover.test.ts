/**
 * Runs a leader against followers with given delays, and checks whether and when it hands over. The lease is 2.5 s.
 * availability.test.ts has the plain cases of a hung disk and of a starved process.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FollowerReport } from './messages.ts'
import { heartbeatOf, REPORT, Script } from './script.suite.ts'

const STEP_MS = 50
const NEVER = Number.POSITIVE_INFINITY
const TIMING = { heartbeatTimeoutMs: 5000, electionTimeoutMs: 5000, leaderLeaseTimeoutMs: 2500, commitTimeoutMs: 50 }

interface Conditions {
  /** The times until the followers respond, and until our own write ends. */
  appendMs?: number
  heartbeatMs?: number
  diskMs?: number
  /** The followers store no entries that are sent after this time. */
  storesUntilMs?: number
  report?: Partial<FollowerReport> | null
  /** The size of the entry that is proposed every 500 ms. */
  entryBytes?: number
}

function elect(script = new Script({ options: { timing: TIMING } })): Script {
  const { term } = script.status
  while (script.status.term === term) script.clearEffects().wait(STEP_MS)
  return script.leadAll()
}

/** @returns the times at which the leader sends TimeoutNow, which is lost, and the cause of the first */
function run(script: Script, forMs: number, conditions: Conditions): { times: number[]; cause: string | undefined } {
  const { appendMs = 0, heartbeatMs = 0, diskMs = 0, storesUntilMs = NEVER, report, entryBytes = 1 } = conditions
  const data = new Uint8Array(entryBytes)
  const times: number[] = []
  const writes: number[] = []
  let pending: { at: number; run(): void }[] = []
  script.durable = false
  for (let at = 0; at < forMs; at += STEP_MS, script.wait(STEP_MS)) {
    if (at % 500 === 0) script.step({ kind: 'propose', ticket: at, data })
    for (const { write } of script.takeEffects('persist')) {
      writes.push(write)
      pending.push({ at: at + diskMs, run: () => script.step({ kind: 'persisted', write: writes.pop()! }) })
    }
    for (const sent of script.takeEffects('send')) {
      const respond = () => script.accept(sent, report === null ? null : { ...REPORT, ...report })
      if (sent.body.type === 'timeout-now') {
        times.push(at)
        script.step({ kind: 'lost', id: sent.id })
      } else if (sent.heartbeat) pending.push({ at: at + heartbeatMs, run: respond })
      else if (at <= storesUntilMs) pending.push({ at: at + appendMs, run: respond })
    }
    for (const each of pending) if (each.at <= at) each.run()
    pending = pending.filter((each) => each.at > at)
  }
  script.durable = true
  for (const write of [...writes, ...script.takeEffects('persist').map((each) => each.write)])
    script.step({ kind: 'persisted', write })
  return { times, cause: /transferring leadership because (.*):/.exec(script.lines().join('\n'))?.[1] }
}

const STALLING = { appendMs: 1500, heartbeatMs: 300, entryBytes: 1 }
const SLOW_DISK = "this server's disk is slow or hangs"
const STUCK = 'heartbeats reach the followers but entries do not'

const HANDOVERS: [what: string, Conditions, cause: string, fromMs: number, toMs: number][] = [
  ['its disk is slow', { diskMs: 1000 }, SLOW_DISK, 3000, 4000],
  ['its disk is four times as slow as theirs', { diskMs: 1100, report: { diskMs: 250 } }, SLOW_DISK, 3000, 5000],
  ['its disk hangs, and followers without reports are fast', { diskMs: NEVER, report: null }, SLOW_DISK, 3000, 3300],
  ['entries do not arrive', { appendMs: NEVER }, STUCK, 7000, 7500],
  [
    'entries do not arrive, and their disks are just healthy',
    { appendMs: NEVER, report: { diskMs: 1000 } },
    STUCK,
    7000,
    7500,
  ],
  [
    'entries and heartbeats are late',
    { ...STALLING, appendMs: NEVER },
    'entries keep stalling on their way to the followers',
    3000,
    4000,
  ],
]
for (const [what, conditions, expected, fromMs, toMs] of HANDOVERS) {
  test(`a leader hands over if ${what}`, () => {
    const script = elect()
    const { times, cause } = run(script, toMs + STEP_MS, conditions)
    assert.equal(cause, expected)
    assert.ok(times[0]! >= fromMs, `after ${times[0]} ms`)
    assert.equal(holdsOff(script), true)
  })
}

const STAYS: [what: string, Conditions, forMs?: number][] = [
  ['its writes are just short of slow', { diskMs: 150 }],
  ['all disks are slow', { diskMs: 1000, report: { diskMs: 300 } }],
  ['followers without reports are slow too', { diskMs: 1000, appendMs: 400, report: null }],
  ["the followers' disks hang after they have stored its last write", { diskMs: NEVER, storesUntilMs: 1000 }, 7000],
  ['no follower may lead', { diskMs: NEVER, report: { mayLead: false } }],
  ['entries do not arrive, and no follower may lead', { appendMs: NEVER, report: { mayLead: false } }],
  ['entries do not arrive at followers without reports', { appendMs: NEVER, report: null }],
  ['entries arrive late but steadily', { ...STALLING }],
  ['only entries stall, as on one silent connection', { appendMs: NEVER }, 6900],
  ['stalled entries are large', { ...STALLING, appendMs: NEVER, entryBytes: 300 << 10 }, 6900],
  ["the followers' disks explain the stalls", { ...STALLING, appendMs: NEVER, report: { diskMs: 250 } }, 6900],
  ["the followers' CPUs explain the stalls", { ...STALLING, appendMs: NEVER, report: { cpuMs: 250 } }, 6900],
  [
    'entries stall, and the followers have just handed over',
    { ...STALLING, appendMs: NEVER, report: { holdsOff: true } },
    6900,
  ],
  ['only heartbeats are late', { heartbeatMs: 300 }],
]
for (const [what, conditions, forMs = 12_000] of STAYS) {
  test(`a leader stays if ${what}`, () => {
    const script = elect()
    assert.deepEqual(run(script, forMs, conditions), { times: [], cause: undefined })
    assert.equal(script.status.role, 'leader')
  })
}

test('a leader pauses after a transfer that has failed, even at once', () => {
  const { times } = run(elect(), 9000, { diskMs: NEVER })
  assert.equal(times.length, 3)
  assert.ok(times[1]! - times[0]! >= 2000 && times[2]! - times[1]! >= 2000, `${times}`)
})

/** Deposes the leader. @returns whether it then asks not to get leadership back */
function holdsOff(script: Script): boolean | undefined {
  const status = { sentAt: 0, quorumAt: null, leaseMs: 2500, commit: 1 }
  const reply = script.receive({ ...heartbeatOf(script.status.term + 1), status })
  return reply?.type === 'append' ? reply.report?.holdsOff : undefined
}

/** The leader loses its quorum, and is elected again after `pauseMs`. */
function reelected(script: Script, pauseMs = 0): Script {
  while (script.status.role === 'leader') script.wait(STEP_MS)
  return elect(script.wait(pauseMs))
}

test('one loss of the quorum causes a handover, and two in a minute also a hold-off', () => {
  const once = reelected(elect())
  assert.equal(run(once, 1000, {}).cause, 'this server has just lost its quorum')
  assert.equal(holdsOff(once), false)
  const twice = reelected(reelected(elect()))
  assert.equal(run(twice, 1000, {}).cause, 'this server keeps losing its quorum')
  assert.equal(holdsOff(twice), true)
})

test('a loss of the quorum causes no handover long afterwards', () => {
  assert.deepEqual(run(reelected(elect(), 15_000), 1000, {}).times, [])
})
