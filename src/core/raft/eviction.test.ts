/** The server under test leads, s2 keeps up, and s3 has lost all appends. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Script } from './script.suite.ts'

const ENTRY_BYTES = 1000
const logCache = { bytes: 2 * ENTRY_BYTES, unreplicatedBytes: 10 * ENTRY_BYTES }

function leaderAfter(writes: number) {
  const script = new Script({ options: { logCache } }).leadAll()
  for (let ticket = 1; ticket <= writes; ticket++) {
    script.step({ kind: 'propose', ticket, data: new Uint8Array(ENTRY_BYTES).fill(ticket) })
    for (const sent of script.sentTo('s2')) script.accept(sent)
    script.step({ kind: 'applied', index: script.status.commitIndex })
  }
  for (const { id } of script.sentTo('s3')) script.step({ kind: 'lost', id })
  const stored = script.takeEffects('persist').flatMap(({ entries }) => entries)
  return { script: script.wait(50), stored }
}

/** Lets s3 accept all appends. @returns their entries */
function catchUp(script: Script) {
  const received = []
  for (let sends = script.sentTo('s3'); sends.length > 0; sends = script.sentTo('s3')) {
    for (const sent of sends) {
      if (sent.body.type === 'append') received.push(...sent.body.entries!)
      script.accept(sent)
    }
  }
  return received
}

test('a follower that lags a little gets its entries from memory, which is freed afterwards', () => {
  const { script, stored } = leaderAfter(8)
  assert.deepEqual(catchUp(script), stored)
  script.step({ kind: 'applied', index: script.status.commitIndex })
  assert.ok(script.raft.logSize().inMemory.bytes <= logCache.bytes)
})

test('one that lags further gets them from disk, in as many reads as it takes', () => {
  const { script, stored } = leaderAfter(30)
  assert.ok(script.raft.logSize().inMemory.bytes <= logCache.unreplicatedBytes)
  const received = []
  for (let [read] = script.takeEffects('read'); read !== undefined; [read] = script.takeEffects('read')) {
    const { id, from, to } = read
    const entries = stored.filter(({ index }) => index >= from && index <= to).slice(0, 7)
    received.push(...catchUp(script.step({ kind: 'entries-read', id, entries })))
  }
  assert.deepEqual(received, stored)
})

test('during a read it gets only heartbeats', () => {
  const { script } = leaderAfter(30)
  script.clearEffects().wait(300)
  assert.deepEqual([script.takeEffects('read'), script.sentTo('s3')], [[], []])
  assert.ok(script.heartbeatsTo('s3').length > 0)
})

test('it gets a snapshot if the read fails, or returns entries of another term', () => {
  for (const count of [0, 1]) {
    const { script, stored } = leaderAfter(30)
    const entries = stored.slice(0, count).map((entry) => ({ ...entry, term: 1 }))
    script.step({ kind: 'entries-read', id: script.takeEffects('read')[0]!.id, entries })
    assert.partialDeepStrictEqual(script.sentTo('s3')[0]?.body, { type: 'install', lastIndex: stored.at(-1)!.index })
  }
})
