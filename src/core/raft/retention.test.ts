/** The server under test leads and takes snapshots, s2 keeps up, and s3 is slow. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from './messages.ts'
import { retentionBound } from './retained-log.ts'
import { STALLED_MS } from './retention.ts'
import { heartbeatOf, Script } from './script.suite.ts'

const MIB = 1 << 20
const DATA = new Uint8Array(MIB)

class Leader extends Script {
  #stored: Entry[] = []
  #ticket = 0

  constructor() {
    super({ options: { logCache: { bytes: 0, unreplicatedBytes: 0 } } })
    this.leadAll()
  }

  get onDisk(): Entry[] {
    for (const { entries, compactTo } of this.takeEffects('persist'))
      this.#stored = [...this.#stored, ...entries].filter(({ index }) => index > (compactTo ?? 0))
    return this.#stored
  }

  /** Commits ten entries, and takes a snapshot with two trailing ones. */
  grow(): this {
    for (let n = 0; n < 10; n++) {
      this.step({ kind: 'propose', ticket: ++this.#ticket, data: DATA })
      for (const sent of this.sentTo('s2')) this.accept(sent)
      this.step({ kind: 'applied', index: this.status.commitIndex })
    }
    const { appliedIndex: index, term, configuration, configurationIndex } = this.status
    return this.step({ kind: 'snapshot-taken', meta: { index, term, configuration, configurationIndex } })
  }

  /** Lets time pass, in which s3 responds at most to heartbeats. */
  pass(ms: number, { isDown = false } = {}): this {
    for (let left = ms; left > 0; left -= 100) {
      for (const sent of this.wait(100).takeEffects('send')) {
        if (sent.peer === 's3' && isDown) this.step({ kind: 'lost', id: sent.id })
        else if (sent.peer === 's2' || sent.heartbeat) this.accept(sent)
        else this.effects.push(sent)
      }
    }
    return this
  }

  /** Lets s3 accept everything. @returns the number of snapshots that it needed */
  catchUp(): number {
    let snapshots = 0
    for (;;) {
      for (const { id, from, to } of this.takeEffects('read'))
        this.step({
          kind: 'entries-read',
          id,
          entries: this.onDisk.filter(({ index }) => index >= from && index <= to),
        })
      const sends = this.sentTo('s3')
      if (sends.length === 0) return snapshots
      for (const sent of sends) {
        if (sent.body.type !== 'install') this.accept(sent)
        else {
          snapshots++
          this.step({ kind: 'reply', id: sent.id, body: { type: 'install', term: sent.body.term, success: true } })
        }
      }
    }
  }
}

/** s3 was down, and two further snapshots have been taken since its transfer began. */
function installing(): Leader {
  const leader = new Leader().pass(500, { isDown: true }).grow()
  assert.equal(leader.onDisk.length, 2)
  return leader.pass(500, { isDown: true }).pass(500).grow().grow()
}

test('one snapshot suffices however long it takes, and the entries after it are on disk only', () => {
  const leader = installing().pass(2 * STALLED_MS)
  assert.deepEqual([leader.onDisk.length, leader.raft.logSize().bytes], [20, 2 * MIB])
  assert.equal(leader.catchUp(), 1)
  assert.equal(leader.pass(500).onDisk.length, 2)
})

test('a slow follower catches up from the log alone, even after a short outage', () => {
  assert.equal(new Leader().grow().pass(5000, { isDown: true }).grow().pass(500).catchUp(), 0)
})

test('nothing is retained for a follower that has just gone down', () => {
  const leader = new Leader().step({ kind: 'propose', ticket: 99, data: DATA })
  for (const { id } of leader.sentTo('s3')) leader.step({ kind: 'lost', id })
  assert.equal(leader.grow().onDisk.length, 2)
})

const RELEASES: Record<string, () => Leader> = {
  'the transfer fails': () => installing().pass(1000, { isDown: true }),
  'the follower dies': () => new Leader().grow().pass(STALLED_MS + 500, { isDown: true }),
  'the follower responds only to heartbeats': () => new Leader().grow().pass(STALLED_MS + 500),
  'the leader steps down': () => installing().step({ kind: 'request', id: 1, body: heartbeatOf(9) }),
  'the disk is full': () => installing().step({ kind: 'limit-retention', bytesMax: 0 }),
}
for (const [when, run] of Object.entries(RELEASES)) {
  test(`the entries are freed when ${when}`, () => assert.equal(run().onDisk.length, 2))
}

test('a restore ends the retention', () => {
  const leader = installing().step({ kind: 'restore-snapshot', ticket: 99, index: 1000 })
  assert.equal(leader.step({ kind: 'replaced', ticket: 99, ok: true }).wait(200).onDisk.length, 1)
  assert.equal(leader.catchUp(), 2)
})

test('an exceeded bound is logged once, and reported until the follower has caught up', () => {
  const leader = installing().step({ kind: 'limit-retention', bytesMax: 20 * MIB })
  assert.equal(leader.raft.exceededLogBytes('s3'), undefined)
  assert.equal(leader.grow().grow().pass(500).onDisk.length, 2)
  assert.equal(leader.lines().filter((line) => line.includes('needs more log')).length, 1)
  assert.equal(leader.raft.exceededLogBytes('s3'), 20 * MIB)
  assert.equal(leader.catchUp(), 2)
  assert.equal(leader.pass(500).raft.exceededLogBytes('s3'), undefined)
})

test('the bound follows the size of the state and the free space', () => {
  assert.equal(retentionBound(MIB), 64 * MIB)
  assert.equal(retentionBound(100 * MIB), 400 * MIB)
  assert.equal(retentionBound(100 * MIB, 300 * MIB), 100 * MIB)
  assert.equal(retentionBound(100 * MIB, 50 * MIB), 0)
})

test('retained entries cause no writes while nothing changes', () => {
  assert.deepEqual(installing().clearEffects().pass(1000).takeEffects('persist'), [])
})
