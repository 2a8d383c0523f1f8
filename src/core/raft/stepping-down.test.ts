/** Tests what a leader tells its callers and followers when it gives up its office or its lease. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PENDING_CHANGES_MAX } from './leader-state.ts'
import type { RaftInput, RefusalReason } from './messages.ts'
import { heartbeatOf, Script } from './script.suite.ts'
import { bytes, serverOf } from './simulation.suite.ts'

const propose = (ticket: number): RaftInput => ({ kind: 'propose', ticket, data: bytes('x') })
const change = (ticket: number): RaftInput => ({
  kind: 'change-servers',
  ticket,
  change: { kind: 'add-nonvoter', id: serverOf(9).id, address: serverOf(9).address },
})
const verify = (ticket: number): RaftInput => ({ kind: 'verify', ticket })
const refusals = (script: Script) =>
  Array.from(script.takeEffects('refused'), ({ ticket, why }) => [ticket, why] as const).sort((a, b) => a[0] - b[0])

const ENDS: Record<string, [end: (script: Script) => unknown, pending: RefusalReason, later: RefusalReason]> = {
  'shuts down': [(script) => script.step({ kind: 'shutdown' }), 'shutdown', 'shutdown'],
  'hears of a newer term': [(script) => script.receive(heartbeatOf(9)), 'lost-leadership', 'not-leader'],
  'loses its quorum': [(script) => script.wait(600), 'lost-leadership', 'not-leader'],
  'cannot apply the log': [(script) => script.step({ kind: 'abstain', on: true }), 'lost-leadership', 'not-leader'],
}
for (const [when, [end, pending, later]] of Object.entries(ENDS)) {
  test(`a leader that ${when} refuses every pending request once, and every later one`, () => {
    const script = new Script().leadAll()
    const requests: RaftInput[] = [
      propose(1),
      { kind: 'barrier', ticket: 2 },
      change(3),
      change(4),
      verify(5),
      verify(6),
    ]
    requests.push({ kind: 'transfer-leadership', ticket: 7, to: 's2' })
    for (const request of requests) script.step(request)
    end(script)
    // A newer term is what a transfer is for.
    const transferred = when === 'hears of a newer term' ? [7] : []
    const tickets = [1, 2, 3, 4, 5, 6, 7]
    assert.deepEqual(
      Array.from(script.takeEffects('resolved'), ({ ticket }) => ticket),
      transferred,
    )
    assert.deepEqual(
      refusals(script),
      tickets.filter((ticket) => !transferred.includes(ticket)).map((ticket) => [ticket, pending]),
    )
    assert.deepEqual(
      refusals(script.step(...requests)),
      tickets.map((ticket) => [ticket, later]),
    )
    assert.deepEqual(
      [script.takeEffects('persist').at(-1)?.compactTo, script.raft.leaseEnd(script.now)],
      [null, -Infinity],
    )
    assert.equal(script.status.leasesLost, when === 'loses its quorum' ? 1 : 0)
  })
}

test('a sole voter whose disk fails refuses what it could not store, and stays', () => {
  const script = new Script({ voters: 1 }).wait(1).clearEffects()
  script.durable = false
  script.step(propose(1), { kind: 'barrier', ticket: 2 }, change(3), change(4))
  script.step({ kind: 'persist-failed', write: script.takeEffects('persist')[0]!.write, why: 'no space' }, propose(5))
  assert.deepEqual(
    refusals(script),
    [1, 2, 3, 4, 5].map((ticket) => [ticket, 'disk']),
  )
  assert.deepEqual([script.status.role, script.raft.leaseEnd(script.now)], ['leader', Infinity])
})

test('the queue of configuration changes is bounded', () => {
  const script = new Script().leadAll()
  for (let ticket = 0; ticket <= PENDING_CHANGES_MAX + 1; ticket++) script.step(change(ticket))
  assert.deepEqual(refusals(script), [[PENDING_CHANGES_MAX + 1, 'invalid']])
})

test('a leader that cannot apply the log first announces its commit index to the followers that can use it', () => {
  const script = new Script({ voters: 5 }).leadAll('s2', 's3')
  for (let ticket = 0; ticket < 5; ticket++) script.step(propose(ticket))
  for (const sent of [...script.sentTo('s2'), ...script.sentTo('s3')]) script.accept(sent)
  const { commitIndex: index, term, configuration, configurationIndex } = script.status
  script.step(
    { kind: 'applied', index },
    { kind: 'snapshot-taken', meta: { index, term, configuration, configurationIndex } },
  )
  // s4 is installing the snapshot, and s5 is about to need it.
  script.step({ kind: 'lost', id: script.sentTo('s4')[0]!.id }).wait(10)
  assert.equal(script.sentTo('s4')[0]?.body.type, 'install')
  script.step({ kind: 'lost', id: script.sentTo('s5')[0]!.id }).clearEffects()
  const sends = script.step({ kind: 'abstain', on: true }).takeEffects('send')
  assert.deepEqual(
    sends.map(({ peer, body }) => [peer, body.type === 'append' && body.commit]),
    [
      ['s2', index],
      ['s3', index],
    ],
  )
})

test('a leader announces no lease once it has sent TimeoutNow', () => {
  const script = new Script().leadAll()
  const announced = () => {
    const { body } = script.clearEffects().wait(200).heartbeatsTo('s3')[0]!
    return body.type === 'append' && body.status?.leaseMs
  }
  assert.equal(announced(), 500)
  script.step({ kind: 'transfer-leadership', ticket: 1, to: 's2' })
  assert.deepEqual([announced(), script.raft.leaseEnd(script.now)], [0, -Infinity])
})

test('a leader hands over only if a majority both would do better and responds', () => {
  const script = new Script({ voters: 5 }).leadAll('s2', 's3')
  script.durable = false
  script.step(propose(1))
  for (const start = script.now; script.now < start + 6000; script.wait(50)) {
    for (const sent of script.takeEffects('send')) {
      assert.notEqual(sent.body.type, 'timeout-now')
      // s4 stores the probe of its disk, and then falls silent.
      if (['s2', 's3'].includes(sent.peer) || (sent.peer === 's4' && script.now < start + 2300)) script.accept(sent)
    }
  }
  assert.equal(script.status.role, 'leader')
})
