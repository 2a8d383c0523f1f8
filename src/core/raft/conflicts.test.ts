/** Tests which appends and snapshots a follower reports as overwriting state that is, or may be, committed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Conflict, Entry } from './messages.ts'
import { appendOf, command, configurationEntry, Script, votersOf } from './script.suite.ts'
import { serverOf } from './simulation.suite.ts'

const TERM = 9
const growth = (index: number, term: number, voters = 4) => configurationEntry(index, term, votersOf(voters))
const REPLACED = { servers: [1, 2, 4].map((n) => serverOf(n)) }

/** The log has the configuration at index 1, the `loaded` entries from before the restart, and the `received` ones. */
const APPENDS: Record<string, { loaded?: Entry[]; received?: Entry[]; next: Entry; conflict?: Conflict }> = {
  'a new entry': { loaded: [command(2, 1)], next: command(3, TERM) },
  'one more server': { next: growth(2, TERM) },
  'two more servers': { next: growth(2, TERM, 5), conflict: 'certain' },
  'one server in place of another': { next: configurationEntry(2, TERM, REPLACED), conflict: 'certain' },
  'an entry over one from before the restart': { loaded: [command(2, 1)], next: command(2, 3), conflict: 'possible' },
  'an entry over one received since': { loaded: [command(2, 1)], received: [command(3, 2)], next: command(3, 3) },
  'an entry over the first of a term that has changed the configuration': {
    received: [command(2, 2), growth(3, 2)],
    next: command(2, 3),
    conflict: 'certain',
  },
  'an entry over a later one of that term': {
    received: [command(2, 2), command(3, 2), growth(4, 2)],
    next: command(3, 3),
  },
  'another change in place of an uncommitted one': {
    received: [command(2, 2), growth(3, 2)],
    next: growth(3, 3, 2),
  },
}

for (const [what, { loaded = [], received = [], next, conflict }] of Object.entries(APPENDS)) {
  test(`${what} is ${conflict === undefined ? 'no' : `a ${conflict}`} conflict`, () => {
    const script = new Script({ entries: loaded })
    const termOf = (index: number) => [...loaded, ...received].find((entry) => entry.index === index)?.term ?? 1
    const append = (entries: Entry[], prev: number) => script.receive(appendOf(TERM, [prev, termOf(prev)], entries))
    append(received, loaded.length + 1)
    const asked: Conflict[] = []
    script.raft.guardOverwrites((each) => asked.push(each) === 0)
    assert.partialDeepStrictEqual(append([next], next.index - 1), { success: conflict === undefined })
    assert.deepEqual(asked, conflict === undefined ? [] : [conflict])
    assert.equal(script.raft.hasEntry(next), conflict === undefined)
  })
}

test('a snapshot conflicts if it contradicts a committed entry, or follows it in an earlier term', () => {
  const conflicts = (lastIndex: number, lastTerm: number) => {
    const script = new Script({ entries: [command(2, 2), command(3, 3), command(4, 4)] })
    script.receive(appendOf(TERM, [3, 3], [], 3))
    const meta = { lastIndex, lastTerm, configuration: votersOf(3), configurationIndex: 1 }
    script.receive({ type: 'install', term: TERM, leader: serverOf(2).address, size: 0, ...meta })
    return script.takeEffects('restore')[0]?.conflicts === true
  }
  assert.deepEqual([conflicts(2, 3), conflicts(3, 4), conflicts(4, 2)], [true, true, true])
  assert.deepEqual([conflicts(3, 3), conflicts(4, 3), conflicts(9, 5)], [false, false, false])
})
