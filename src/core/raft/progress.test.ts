/** Tests how a leader reacts when a follower fails, rejects or ignores its requests. s2 keeps the quorum, and s3 is ill. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendReply, RaftEffect, RaftInput } from './messages.ts'
import { INFLIGHT_HEARTBEATS_MAX } from './progress.ts'
import { command, Script } from './script.suite.ts'
import { bytes } from './simulation.suite.ts'

type Send = Extract<RaftEffect, { kind: 'send' }>

const lose = ({ id }: Send): RaftInput => ({ kind: 'lost', id })
const reject = ({ id, body }: Send, hint: Partial<AppendReply> = {}): RaftInput => ({
  kind: 'reply',
  id,
  body: { type: 'append', term: body.term!, lastIndex: 2, success: false, noRetryBackoff: false, ...hint },
})
const writing = () => new Script().leadAll().step({ kind: 'propose', ticket: 1, data: bytes('x') })

/** Lets time pass until s3 gets an append or a snapshot. Its heartbeats are passed to `onHeartbeat`. */
function nextRequest(script: Script, onHeartbeat = (sent: Send): unknown => script.accept(sent)) {
  for (const start = script.now; script.now < start + 20_000; script.wait(5)) {
    const sends = script.takeEffects('send')
    for (const sent of sends) {
      if (sent.peer === 's2') script.accept(sent)
      else if (sent.heartbeat) onHeartbeat(sent)
    }
    const sent = sends.find(({ peer, heartbeat }) => peer === 's3' && !heartbeat)
    if (sent !== undefined) return { sent, afterMs: script.now - start }
  }
  return assert.fail('s3 gets no request')
}

/** @returns the delays before the requests that follow each of `count` failures */
function backoffs(script: Script, first: Send, count: number, fail: (sent: Send) => RaftInput) {
  let sent = first
  const delays = Array.from({ length: count }, () => {
    const next = nextRequest(script.step(fail(sent)))
    sent = next.sent
    return next.afterMs
  })
  return { delays, sent }
}

const FAILURES: Record<string, (sent: Send) => RaftInput> = {
  'appends are lost': lose,
  'the follower cannot store entries': (sent) => reject(sent),
  'responses have the wrong type': ({ id }) => ({ kind: 'reply', id, body: { type: 'vote', term: 2, granted: true } }),
  'responses are from an earlier term': (sent) => reject(sent, { term: 1, success: true }),
}
for (const [when, fail] of Object.entries(FAILURES)) {
  test(`the backoff doubles while ${when}, and a success resets it`, () => {
    const script = writing()
    const { delays, sent } = backoffs(script, nextRequest(script).sent, 6, fail)
    assert.deepEqual(delays, [10, 10, 20, 40, 80, 160])
    assert.partialDeepStrictEqual(sent.body, { prevIndex: 2, entries: [{ index: 3 }] })
    script.accept(sent).step({ kind: 'propose', ticket: 2, data: bytes('y') })
    assert.deepEqual(backoffs(script, nextRequest(script).sent, 1, fail).delays, [10])
  })
}

test('the backoff ends when a follower that has missed a heartbeat responds to one', () => {
  const script = writing()
  const { sent } = backoffs(script, nextRequest(script).sent, 10, lose)
  let heartbeats = 0
  const { afterMs } = nextRequest(script.step(lose(sent)), (heartbeat) =>
    heartbeats++ === 0 ? script.step(lose(heartbeat)) : script.accept(heartbeat),
  )
  assert.ok(afterMs <= 405, `${afterMs} ms`)
})

test('a mismatch is retried at once, before both the rejected append and the end of the log that the follower names', () => {
  const old = Array.from({ length: 9 }, (_, n) => command(n + 2, 1))
  for (const [lastIndex, prevIndex] of [
    [4, 4],
    [10, 9],
    [50, 9],
    [0, 0],
  ]) {
    const script = new Script({ entries: old }).lead()
    const probe = script.sentTo('s3').at(-1)!
    const { sent, afterMs } = nextRequest(script.step(reject(probe, { lastIndex, noRetryBackoff: true })))
    assert.partialDeepStrictEqual({ afterMs, ...sent.body }, { afterMs: 0, type: 'append', prevIndex })
  }
})

test('the failures of requests that were in flight together count once', () => {
  for (const fail of [lose, reject]) {
    const script = writing()
    for (let ticket = 2; ticket < 6; ticket++) script.step({ kind: 'propose', ticket, data: bytes('x') })
    const { sent, afterMs } = nextRequest(script.step(...script.sentTo('s3').map((each) => fail(each))))
    assert.partialDeepStrictEqual({ afterMs, ...sent.body }, { afterMs: 10, prevIndex: 2 })
  }
})

test('a diverged follower gets the stored snapshot, repeated with a backoff, and then the later entries', () => {
  const refuse = ({ id }: Send): RaftInput => ({
    kind: 'reply',
    id,
    body: { type: 'install', term: 2, success: false },
  })
  for (const fail of [lose, refuse]) {
    const script = writing()
    const append = nextRequest(script).sent
    const { configuration } = script.status
    script.step(
      { kind: 'applied', index: 3 },
      { kind: 'snapshot-taken', meta: { index: 2, term: 2, configuration, configurationIndex: 1 } },
    )
    const first = nextRequest(script.step(reject(append, { lastIndex: 0 }))).sent
    const { delays, sent } = backoffs(script, first, 3, fail)
    assert.deepEqual(delays, [10, 20, 40])
    for (const { body } of [first, sent]) assert.partialDeepStrictEqual(body, { type: 'install', lastIndex: 2 })
    script.step({ kind: 'reply', id: sent.id, body: { type: 'install', term: 2, success: true } })
    assert.partialDeepStrictEqual(nextRequest(script).sent.body, { prevIndex: 2, entries: [{ index: 3 }] })
  }
})

test('heartbeats do not pile up for a follower that hangs, and resume as they are settled', () => {
  const script = new Script().leadAll()
  const heartbeatsDuring = (ms: number) => {
    const unanswered: Send[] = []
    for (let left = ms; left > 0; left -= 100) {
      for (const sent of script.wait(100).takeEffects('send')) {
        if (sent.peer === 's2') script.accept(sent)
        else if (sent.heartbeat) unanswered.push(sent)
      }
    }
    return unanswered
  }
  const hanging = heartbeatsDuring(5000)
  assert.equal(hanging.length, INFLIGHT_HEARTBEATS_MAX)
  script.step(lose(hanging[0]!)).accept(hanging[1]!)
  assert.equal(heartbeatsDuring(2000).length, 2)
})

test('the round trip that heartbeats announce rises in steps and falls at once', () => {
  const script = new Script().leadAll()
  const announced = [200, 200, 200, 200, 200, 5, 5].map((delayMs) => {
    let heartbeat: Send | undefined
    for (; heartbeat === undefined; script.wait(heartbeat === undefined ? 1 : delayMs)) {
      for (const sent of script.takeEffects('send')) {
        if (sent.peer === 's3' && sent.heartbeat) heartbeat = sent
        else script.accept(sent)
      }
    }
    for (const sent of script.takeEffects('send')) if (sent.peer === 's2') script.accept(sent)
    script.accept(heartbeat)
    return heartbeat.body.type === 'append' && heartbeat.body.status?.roundTripMs
  })
  assert.ok(Number(announced[1]) <= 20 && Number(announced[2]) <= 60, `${announced}`)
  assert.deepEqual(announced.slice(-2), [200, 5])
})

test('a transfer to a follower that does not catch up ends after an election timeout, and no sooner', () => {
  const script = writing().step({ kind: 'transfer-leadership', ticket: 2, to: 's3' })
  const refusedAfter = (ms: number) => {
    for (let left = ms; left > 0; left -= 10) for (const sent of script.wait(10).sentTo('s2')) script.accept(sent)
    return script.takeEffects('refused').map(({ message }) => message)
  }
  assert.deepEqual(refusedAfter(990), [])
  assert.deepEqual(refusedAfter(10), ['leadership transfer timeout'])
  assert.equal(
    script
      .step({ kind: 'propose', ticket: 3, data: bytes('y') })
      .takeEffects('accepted')
      .at(-1)?.ticket,
    3,
  )
})
