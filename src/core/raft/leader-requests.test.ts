/**
 * Requests to the leader: verified reads, configuration changes, leadership transfer and snapshot restores. The server
 * under test is s1; s2 and s3 are its peers.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { LEFT_OUT_MS_MAX, WIDEN_ROUND_MS } from './leader-requests.ts'
import type { Entry, RaftInput, RaftReply, RaftRequest, ServerChange } from './messages.ts'
import { appendOf, command, configurationEntry, heartbeatOf, Script, votersOf } from './script.suite.ts'
import { serverOf, TIMING } from './simulation.suite.ts'

const change = (ticket: number, what: ServerChange): RaftInput => ({ kind: 'change-servers', ticket, change: what })
const tickets = (effects: { ticket: number }[]) => effects.map(({ ticket }) => ticket)
const ids = (script: Script) => script.status.configuration.servers.map(({ id, suffrage }) => `${id} ${suffrage}`)

suite('a verified read (thesis, section 6.4)', () => {
  const ack = (script: Script) =>
    ({ type: 'append', term: script.status.term, lastIndex: 0, success: true, noRetryBackoff: false }) as const

  test('needs a quorum to acknowledge heartbeats sent after the request', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    script.wait(200)
    const [before] = script.heartbeatsTo('s2')
    script.clearEffects().step({ kind: 'verify', ticket: 1 })
    script.step({ kind: 'reply', id: before!.id, body: ack(script) })
    assert.deepEqual(script.takeEffects('resolved'), [])
    const [after] = script.heartbeatsTo('s2')
    script.step({ kind: 'reply', id: after!.id, body: ack(script) })
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
  })

  test('shares a round with concurrent requests', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    script.clearEffects().step({ kind: 'verify', ticket: 1 }, { kind: 'verify', ticket: 2 })
    const [first, ...none] = script.heartbeatsTo('s2')
    assert.deepEqual(none, [])
    script.step({ kind: 'verify', ticket: 3 }).step({ kind: 'verify', ticket: 4 })
    assert.deepEqual(script.heartbeatsTo('s2'), [], 'the next round waits for this one')
    script.step({ kind: 'reply', id: first!.id, body: ack(script) })
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1, 2])
    const [second] = script.heartbeatsTo('s2')
    script.step({ kind: 'reply', id: second!.id, body: ack(script) })
    assert.deepEqual(tickets(script.takeEffects('resolved')), [3, 4])
  })

  test('asks only the last quorum in quick succession, and the others when that is silent or after a while', () => {
    const script = new Script({ voters: 5 }).leadAll('s2', 's3').step({ kind: 'applied', index: 2 })
    const verify = (ticket: number) => script.step({ kind: 'verify', ticket })
    function expectRound(asked: string[], responding: string[], resolved: number[]): void {
      const sent = script.takeEffects('send').filter(({ heartbeat }) => heartbeat)
      assert.deepEqual(
        sent.map(({ peer }) => peer),
        asked,
      )
      for (const id of responding) script.accept(sent.find(({ peer }) => peer === id)!)
      assert.deepEqual(tickets(script.takeEffects('resolved')), resolved)
    }
    verify(1)
    expectRound(['s2', 's3', 's4', 's5'], ['s5', 's3', 's2', 's4'], [1])
    verify(2)
    expectRound(['s3', 's5'], ['s3'], [])
    script.wait(WIDEN_ROUND_MS)
    expectRound(['s2', 's4'], ['s4'], [2])
    verify(3)
    expectRound(['s3', 's4'], ['s3', 's4'], [3])
    script.wait(LEFT_OUT_MS_MAX)
    expectRound([], [], [])
    verify(4)
    expectRound(['s2', 's3', 's4', 's5'], ['s2', 's5'], [4])
  })

  test('waits until the leader has committed and applied an entry of its term', () => {
    const script = new Script({ entries: [command(2, 1, 'maybe committed')] }).lead()
    const [append] = script.sentTo('s2')
    script.clearEffects().step({ kind: 'verify', ticket: 1 })
    script.step({ kind: 'reply', id: script.heartbeatsTo('s2')[0]!.id, body: ack(script) })
    assert.deepEqual(script.takeEffects('resolved'), [])
    script.accept(append!)
    script.step({ kind: 'applied', index: 2 })
    assert.deepEqual(script.takeEffects('resolved'), [])
    script.step({ kind: 'applied', index: 3 })
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
  })

  test('is rejected after leadership is lost', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'verify', ticket: 1 })
    script.receive(heartbeatOf(9))
    script.step({ kind: 'verify', ticket: 2 })
    assert.deepEqual(
      script.takeEffects('refused').map(({ ticket, why }) => [ticket, why]),
      [
        [1, 'lost-leadership'],
        [2, 'not-leader'],
      ],
    )
  })
})

suite('configuration changes (thesis, section 4.1)', () => {
  const s4 = serverOf(4)
  const add: ServerChange = { kind: 'add-voter', id: s4.id, address: s4.address }

  test('a change takes effect when appended and resolves when committed', () => {
    const script = new Script().leadAll()
    script.step(change(1, add))
    assert.deepEqual(ids(script), ['s1 voter', 's2 voter', 's3 voter', 's4 voter'])
    assert.equal(script.status.committedConfiguration.servers.length, 3)
    assert(
      script.lines().some((line) => line.startsWith('[INFO] updating configuration: command=AddStaging server-id=s4')),
    )
    script.accept(script.sentTo('s2')[0]!)
    assert.deepEqual(script.takeEffects('resolved'), [], 'two of four is not a quorum')
    script.accept(script.sentTo('s3')[0]!)
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
    assert.equal(script.status.committedConfiguration.servers.length, 4)
  })

  test('changes run one at a time', () => {
    const script = new Script().leadAll()
    script.step(change(1, add), change(2, { kind: 'remove', id: 's3' }))
    assert.equal(script.status.configuration.servers.length, 4)
    script.accept(script.sentTo('s2')[0]!)
    script.accept(script.sentTo('s3')[0]!)
    assert.deepEqual(ids(script), ['s1 voter', 's2 voter', 's4 voter'])
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
  })

  test('a change waits until the leader has committed an entry of its term', () => {
    const snapshot = { index: 5, term: 1, configuration: votersOf(3), configurationIndex: 1 }
    const script = new Script({ snapshot }).lead()
    const [append] = script.sentTo('s2')
    script.step(change(1, add))
    assert.equal(script.status.configuration.servers.length, 3)
    script.accept(append!)
    assert.equal(script.status.configuration.servers.length, 4)
  })

  test("a change waits until an earlier leader's configuration is committed", () => {
    const script = new Script({ entries: [configurationEntry(2, 1, votersOf(4))] }).lead('s2', 's3')
    const appends = [script.sentTo('s2'), script.sentTo('s3')].map((sent) => sent.at(-1)!)
    script.step(change(1, { kind: 'remove', id: 's4' }))
    script.accept(appends[0]!)
    assert.equal(script.status.configuration.servers.length, 4)
    script.accept(appends[1]!)
    assert.equal(script.status.configuration.servers.length, 3)
  })

  test('invalid changes are rejected, and no-op changes resolve at once', () => {
    const script = new Script({ voters: 1 })
    script.wait(0)
    const other = { kind: 'add-voter', id: 's9', address: serverOf(1).address } as const
    script.step(change(1, { kind: 'remove', id: 's1' }), change(2, { kind: 'demote', id: 's1' }), change(3, other))
    assert.deepEqual(
      script.takeEffects('refused').map(({ ticket, why, message }) => [ticket, why, message]),
      [
        [1, 'invalid', 'Need at least one voter in configuration: {[]}'],
        [2, 'invalid', 'Need at least one voter in configuration: {[{Nonvoter s1 10.0.0.1:8300}]}'],
        [3, 'invalid', `two servers have the address ${serverOf(1).address}`],
      ],
    )
    script.step(change(4, { kind: 'remove', id: 'nobody' }))
    assert.deepEqual(tickets(script.takeEffects('resolved')), [4])
    assert.equal(script.status.lastIndex, 2)
  })

  test('a non-voter receives entries but does not count towards the quorum', () => {
    const script = new Script({ voters: 1 })
    script.wait(0)
    script.step(change(1, { kind: 'add-nonvoter', id: 's2', address: serverOf(2).address }))
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
    assert.equal(script.sentTo('s2').length, 1)
    script.wait(10_000)
    assert.equal(script.status.role, 'leader', 'an unresponsive non-voter does not affect the lease')
  })

  test('a leader that removes itself steps down once the change is committed', () => {
    const script = new Script().leadAll()
    script.step(change(1, { kind: 'remove', id: 's1' }))
    script.accept(script.sentTo('s2')[0]!)
    assert.equal(script.status.role, 'leader', 'its own copy does not count')
    script.accept(script.sentTo('s3')[0]!)
    assert.deepEqual(tickets(script.takeEffects('resolved')), [1])
    assert.equal(script.status.role, 'follower')
    assert(script.lines().includes('[INFO] removed ourself, transitioning to follower'))
  })

  test('a removed server receives its removal and nothing after that', () => {
    const script = new Script().leadAll()
    script.step(change(1, { kind: 'remove', id: 's3' }))
    const [lastAppend] = script.sentTo('s3')
    assert(lastAppend?.body.type === 'append')
    assert.equal(lastAppend.body.entries?.[0]?.type, 'configuration')
    script.accept(lastAppend)
    script.clearEffects().wait(400)
    assert.deepEqual(
      script.takeEffects('send').filter(({ peer }) => peer === 's3'),
      [],
    )
  })
})

suite('leadership transfer (thesis, section 3.10)', () => {
  test('catches the target up, then sends TimeoutNow, and rejects proposals meanwhile', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'propose', ticket: 1, data: new Uint8Array(1) })
    script.step({ kind: 'transfer-leadership', ticket: 2, to: 's2' })
    const [append, ...none] = script.sentTo('s2')
    assert.deepEqual(none, [])
    script.step({ kind: 'propose', ticket: 3, data: new Uint8Array(1) })
    assert.deepEqual(script.takeEffects('refused'), [{ kind: 'refused', ticket: 3, why: 'transfer-in-progress' }])
    script.accept(append!)
    assert.deepEqual(
      script.sentTo('s2').map(({ body }) => body.type),
      ['timeout-now'],
    )
    script.receive(heartbeatOf(script.status.term + 1))
    assert.deepEqual(tickets(script.takeEffects('resolved')), [2])
  })

  test('picks the most up-to-date voter by default', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'propose', ticket: 1, data: new Uint8Array(1) })
    script.accept(script.sentTo('s3')[0]!)
    script.step({ kind: 'transfer-leadership', ticket: 2, to: null })
    assert.deepEqual(
      script.sentTo('s3').map(({ body }) => body.type),
      ['timeout-now'],
    )
  })

  test('the leader resumes if the transfer fails', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'transfer-leadership', ticket: 1, to: 's2' })
    script.step({ kind: 'lost', id: script.sentTo('s2').at(-1)!.id })
    assert.deepEqual(
      script.takeEffects('refused').map(({ ticket, why }) => [ticket, why]),
      [[1, 'invalid']],
    )
    script.step({ kind: 'propose', ticket: 2, data: new Uint8Array(1) })
    assert.deepEqual(tickets(script.takeEffects('accepted')), [2])
  })

  test('does not pick an unresponsive voter, even with an equally long log', () => {
    const script = new Script({ voters: 5 }).leadAll('s2', 's3')
    const alive = ['s3', 's4', 's5']
    for (let round = 0; round < 10; round++) {
      script.wait(100)
      for (const effect of script.takeEffects('send')) {
        if (effect.body.type === 'append' && alive.includes(effect.peer)) script.accept(effect)
      }
    }
    script.step({ kind: 'transfer-leadership', ticket: 1, to: null })
    assert.deepEqual(
      script.takeEffects('send').flatMap(({ peer, body }) => (body.type === 'timeout-now' ? [peer] : [])),
      ['s3'],
    )
  })

  for (const fate of ['pending', 'lost'])
    test(`does not pick a voter that takes appends while its heartbeats are ${fate}`, () => {
      const script = new Script().leadAll()
      for (let round = 0; round < 10; round++) {
        script.wait(100)
        for (const sent of script.takeEffects('send')) {
          if (sent.peer === 's3' || !sent.heartbeat) script.accept(sent)
          else if (fate === 'lost') script.step({ kind: 'lost', id: sent.id })
        }
      }
      script.step({ kind: 'propose', ticket: 1, data: new Uint8Array(1) })
      for (const peer of ['s2', 's3']) for (const append of script.sentTo(peer)) script.accept(append)
      script.step({ kind: 'transfer-leadership', ticket: 2, to: null })
      assert.deepEqual(
        script.takeEffects('send').flatMap(({ peer, body }) => (body.type === 'timeout-now' ? [peer] : [])),
        ['s3'],
      )
    })

  test('picks a distant voter with heartbeats in flight before a near one that is behind', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'propose', ticket: 1, data: new Uint8Array(1) })
    script.accept(script.sentTo('s3')[0]!)
    const onTheirWay = []
    for (let round = 0; round < 50; round++) {
      script.wait(LEFT_OUT_MS_MAX).step({ kind: 'verify', ticket: 10 + round })
      for (const sent of script.takeEffects('send').filter(({ heartbeat }) => heartbeat)) {
        if (sent.peer === 's2') script.accept(sent)
        else onTheirWay.push(sent)
      }
      while (onTheirWay.length > 4) script.accept(onTheirWay.shift()!)
    }
    script.step({ kind: 'transfer-leadership', ticket: 2, to: null })
    assert.deepEqual(
      script.takeEffects('send').flatMap(({ peer, body }) => (body.type === 'timeout-now' ? [peer] : [])),
      ['s3'],
    )
  })

  test('is rejected for the leader itself, for an unknown target and on a follower', () => {
    const script = new Script().leadAll()
    script.step(
      { kind: 'transfer-leadership', ticket: 1, to: 's1' },
      { kind: 'transfer-leadership', ticket: 2, to: 's9' },
    )
    const follower = new Script().step({ kind: 'transfer-leadership', ticket: 3, to: null })
    assert.deepEqual(
      [...script.takeEffects('refused'), ...follower.takeEffects('refused')].map(({ ticket, why }) => [ticket, why]),
      [
        [1, 'invalid'],
        [2, 'invalid'],
        [3, 'not-leader'],
      ],
    )
  })

  test('TimeoutNow starts an election at once, with the leadership transfer flag', () => {
    const script = new Script({ options: { preVote: true } })
    script.receive(heartbeatOf(1))
    assert.deepEqual(script.receive({ type: 'timeout-now', term: null }), { type: 'timeout-now' })
    const [voteRequest] = script.sentTo('s2')
    assert(voteRequest?.body.type === 'vote')
    assert.equal(voteRequest.body.leadershipTransfer, true)
    assert(script.now < 1000 + TIMING.heartbeatTimeoutMs)
  })

  test("a Consul leader's TimeoutNow is answered only when the election ends, so that it appends nothing meanwhile", () => {
    const endings: Record<string, (script: Script) => unknown> = {
      won(script) {
        const body = { type: 'vote', term: script.status.term, granted: true } as const
        script.step({ kind: 'reply', id: script.sentTo('s2')[0]!.id, body })
      },
      lost: (script) => script.receive(heartbeatOf(script.status.term)),
      'timed out': (script) => script.wait(2 * TIMING.electionTimeoutMs),
    }
    for (const [name, end] of Object.entries(endings)) {
      const script = new Script()
      script.receive(heartbeatOf(1))
      assert.equal(script.receive({ type: 'timeout-now', term: 1, resumesOnReply: true }), undefined)
      const id = script.lastRequest
      end(script)
      assert.deepEqual(script.responseTo(id), { type: 'timeout-now' }, name)
    }
  })

  test('TimeoutNow from an earlier term is ignored, since the current leader may hold a lease', () => {
    const script = new Script()
    script.receive(heartbeatOf(3))
    assert.deepEqual(script.receive({ type: 'timeout-now', term: 2 }), { type: 'timeout-now' })
    assert.deepEqual([script.status.role, script.sentTo('s2')], ['follower', []])
    script.receive({ type: 'timeout-now', term: 3 })
    assert.equal(script.status.role, 'candidate')
  })
})

suite('restoring a user-supplied snapshot', () => {
  const restore = (ticket: number, index: number): RaftInput => ({ kind: 'restore-snapshot', ticket, index })
  const isAccepted = (reply: RaftReply | undefined) =>
    (reply?.type === 'append' || reply?.type === 'install') && reply.success

  test('places it beyond both the log and its own index, and sends it to followers first', () => {
    for (const [index, expected] of [
      [1, 4],
      [100, 101],
    ] as const) {
      const script = new Script().leadAll()
      script.step({ kind: 'applied', index: 2 }).step({ kind: 'propose', ticket: 1, data: command(3, 2, 'x').data })
      script.clearEffects().step(restore(2, index))
      assert.deepEqual(
        script.takeEffects('refused').map(({ ticket, why }) => [ticket, why]),
        [[1, 'restored']],
        'pending proposals are rejected',
      )
      const { meta } = script.takeEffects('replace')[0]!
      assert.deepEqual([meta.index, meta.term], [expected, script.status.term])
      script.step({ kind: 'propose', ticket: 3, data: command(4, 2, 'y').data }, restore(4, 1))
      assert.deepEqual(
        script.takeEffects('refused').map(({ ticket, why }) => [ticket, why]),
        [
          [3, 'restore-in-progress'],
          [4, 'restore-in-progress'],
        ],
      )
      script.clearEffects().step({ kind: 'replaced', ticket: 2, ok: true })
      assert.deepEqual([script.status.snapshotIndex, script.status.lastIndex], [expected, expected + 1])
      script.wait(400)
      const sent = script.sentTo('s2').filter(({ body }) => body.type === 'install')
      assert.equal(sent.length, 1)
      script.step({ kind: 'verify', ticket: 5 })
      for (const heartbeat of script.heartbeatsTo('s2')) script.accept(heartbeat)
      assert.deepEqual(script.takeEffects('resolved'), [], 'no quorum has the snapshot yet')
      assert.equal(script.status.leaseValid, false, 'lease reads are not served either')
      const { id, body } = sent[0]!
      assert.ok(body.type === 'install')
      assert.deepEqual([body.lastIndex, body.configuration.servers.length], [expected, 3])
      script.step({ kind: 'reply', id, body: { type: 'install', term: body.term, success: true } })
      script.accept(script.sentTo('s2')[0]!)
      script.step({ kind: 'applied', index: expected + 1 })
      assert.deepEqual(tickets(script.takeEffects('resolved')).sort(), [2, 5])
      assert.deepEqual([script.status.commitIndex, script.status.leaseValid], [expected + 1, true])
    }
  })

  test('a read that was already waiting does not see it before a quorum has it', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 }).step(restore(1, 50))
    script.clearEffects().step({ kind: 'verify', ticket: 2 }).step({ kind: 'verify', ticket: 3 })
    const heartbeats = script.heartbeatsTo('s2')
    script.step({ kind: 'replaced', ticket: 1, ok: true })
    for (const heartbeat of heartbeats) script.accept(heartbeat)
    for (const heartbeat of script.heartbeatsTo('s2')) script.accept(heartbeat)
    assert.deepEqual(script.takeEffects('resolved'), [])
  })

  test('changes nothing if the snapshot cannot be stored', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    const before = script.status.lastIndex
    script.step(restore(1, 50)).clearEffects().step({ kind: 'replaced', ticket: 1, ok: false })
    assert.deepEqual(
      script.takeEffects('refused').map(({ ticket, why }) => [ticket, why]),
      [[1, 'disk']],
    )
    assert.equal(script.status.lastIndex, before)
    script.step({ kind: 'propose', ticket: 2, data: command(4, 2, 'y').data })
    assert.equal(script.takeEffects('accepted').length, 1)
  })

  test('is aborted when leadership is lost', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    script.step(restore(1, 50)).clearEffects()
    script.receive(heartbeatOf(9))
    assert.deepEqual(tickets(script.takeEffects('refused')), [1])
    script.step({ kind: 'replaced', ticket: 1, ok: true })
    assert.equal(script.status.snapshotIndex, 0)
    script.step(restore(2, 50))
    assert.deepEqual(
      script.takeEffects('refused').map(({ why }) => why),
      ['not-leader'],
    )
  })

  test('a deposed leader neither accepts entries nor campaigns while the snapshot is still being stored', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    const last = script.status.lastIndex
    const { term } = script.status
    script.step(restore(1, 50)).clearEffects()
    const append = appendOf(term + 1, [last, term], [command(last + 1, term + 1, 'theirs')])
    assert.equal(isAccepted(script.receive(append)), false)
    const { configuration } = script.status
    const position = { lastIndex: 90, lastTerm: term + 1, configuration, configurationIndex: 1 }
    const install = { type: 'install', term: term + 1, leader: append.leader, ...position, size: 0 } as const
    assert.equal(isAccepted(script.receive(install)), false)
    script.wait(10_000)
    script.receive({ type: 'timeout-now', term: term + 1 })
    assert.deepEqual([script.status.role, script.status.lastIndex], ['follower', last])
    script.step({ kind: 'replaced', ticket: 1, ok: false })
    assert.equal(isAccepted(script.receive(append)), true)
    script.wait(10_000)
    assert.equal(script.status.role, 'candidate')
  })

  test('is rejected while a configuration change is pending', () => {
    const script = new Script().leadAll()
    script.step({ kind: 'applied', index: 2 })
    script
      .step(change(1, { kind: 'remove', id: 's3' }))
      .clearEffects()
      .step(restore(2, 50))
    const { message } = script.takeEffects('refused')[0]!
    assert.match(
      message ?? '',
      /^cannot restore snapshot now, wait until the configuration entry at 3 has been applied/,
    )
  })

  test('a server whose restore did not commit rejects entries from the next leader', () => {
    const snapshot = { index: 10, term: 3, configuration: votersOf(3), configurationIndex: 1 }
    const script = new Script({ snapshot, hardState: { term: 3, votedTerm: 0, votedFor: '', floor: null } })
    const response = script.receive({
      type: 'append',
      term: 4,
      leader: serverOf(2).address,
      prevIndex: 9,
      prevTerm: 2,
      entries: [command(10, 4, 'theirs'), command(11, 4, 'more')],
      commit: 11,
    })
    assert.ok(response?.type === 'append')
    assert.equal(response.success, false)
    assert.equal(script.status.commitIndex, 10)
  })

  test('such a server does not acknowledge conflicting entries before its snapshot', () => {
    const snapshot = { index: 100, term: 3, configuration: votersOf(3), configurationIndex: 1 }
    const restoredAlone = () =>
      new Script({ snapshot, hardState: { term: 3, votedTerm: 0, votedFor: '', floor: null } })
    const append = (term: number, prev: [number, number], entries: Entry[]): RaftRequest => ({
      type: 'append',
      term,
      leader: serverOf(2).address,
      prevIndex: prev[0],
      prevTerm: prev[1],
      entries,
      commit: 0,
    })
    const needsSnapshot = { type: 'append', term: 4, lastIndex: 0, success: false, noRetryBackoff: false }
    const theirs = [command(8, 4, 'theirs')]
    assert.deepEqual(restoredAlone().receive(append(4, [7, 3], theirs)), needsSnapshot)
    assert.deepEqual(restoredAlone().receive(append(4, [8, 4], [])), needsSnapshot)
    assert.deepEqual(restoredAlone().receive(append(4, [100, 4], [])), needsSnapshot)
    // Entries of older terms may precede the snapshot, so they are no conflict.
    const older = restoredAlone().receive(append(4, [7, 2], [command(8, 3, 'older')]))
    assert(older?.type === 'append')
    assert.equal(older.success, true)
  })

  test("such a server installs the leader's snapshot even if its index is lower", () => {
    const snapshot = { index: 100, term: 3, configuration: votersOf(3), configurationIndex: 1 }
    const script = new Script({ snapshot, hardState: { term: 3, votedTerm: 0, votedFor: '', floor: null } })
    const install = (lastIndex: number, lastTerm: number): RaftRequest => ({
      type: 'install',
      term: 4,
      leader: serverOf(2).address,
      lastIndex,
      lastTerm,
      configuration: votersOf(2),
      configurationIndex: 5,
      size: 0,
    })
    assert.deepEqual(
      script.receive(install(9, 3)),
      { type: 'install', term: 4, success: true },
      'this snapshot may be a prefix of our own history',
    )
    assert.equal(script.receive(install(9, 4)), undefined)
    const [restore] = script.takeEffects('restore')
    assert.equal(restore?.meta.index, 9)
    script.clearEffects().step({ kind: 'restored', id: restore!.id, ok: true })
    assert.deepEqual(script.responseTo(restore!.id), { type: 'install', term: 4, success: true })
    const { commitIndex, lastIndex, appliedIndex, snapshotIndex, configurationIndex } = script.status
    assert.deepEqual(
      { commitIndex, lastIndex, appliedIndex, snapshotIndex, configurationIndex },
      { commitIndex: 9, lastIndex: 9, appliedIndex: 9, snapshotIndex: 9, configurationIndex: 5 },
    )
    // A local snapshot of the old state that finishes late is ignored.
    script.step({ kind: 'snapshot-taken', meta: { ...snapshot, index: 101 } })
    assert.equal(script.status.snapshotIndex, 9)
    const next = script.receive({
      type: 'append',
      term: 4,
      leader: serverOf(2).address,
      prevIndex: 9,
      prevTerm: 4,
      entries: [command(10, 4, 'theirs')],
      commit: 10,
    })
    assert(next?.type === 'append')
    assert.equal(next.success, true)
    assert.equal(script.status.commitIndex, 10)
  })

  test('a leader sends a snapshot of its applied state, then the later entries', () => {
    const script = new Script({ entries: [command(2, 1), command(3, 1)] }).leadAll()
    script.step({ kind: 'applied', index: 4 }).clearEffects()
    script.step({ kind: 'propose', ticket: 1, data: command(5, 2, 'x').data })
    const [append] = script.sentTo('s2')
    assert(append?.body.type === 'append')
    const { term } = append.body
    script.step({
      kind: 'reply',
      id: append.id,
      body: { type: 'append', term, lastIndex: 0, success: false, noRetryBackoff: false },
    })
    const [sent] = script.wait(100).sentTo('s2')
    assert(sent?.body.type === 'install')
    assert.deepEqual([sent.body.lastIndex, sent.body.lastTerm], [4, term])
    script.step({ kind: 'propose', ticket: 2, data: command(6, 2, 'y').data })
    script.step({ kind: 'reply', id: sent.id, body: { type: 'install', term, success: true } })
    const [after] = script.sentTo('s2')
    assert(after?.body.type === 'append')
    assert.deepEqual([after.body.prevIndex, after.body.entries?.length], [4, 2])
  })
})
