/** Tests writing and replaying Serf's snapshot file, including Consul's files and invalid lines. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { SnapshotLog } from './snapshot.ts'

function replayed(text: string, rejoinAfterLeave = false) {
  const log = new SnapshotLog(rejoinAfterLeave)
  const remarks = log.replay(text).map(({ message }) => message)
  return { log, remarks, names: log.alive.map(({ name, address }) => `${name} ${address}`), clocks: log.clocks }
}

/** Written by Consul in a pool of three. */
const CONSUL_SNAPSHOT = `alive: s1 127.0.0.1:8301
alive: my node [::1]:8302
clock: 1
alive: s3 127.0.0.3:8301
clock: 4
event-clock: 2
not-alive: s3
query-clock: 7
clock: 6
`

suite('the Serf snapshot', () => {
  test('reads a file written by Consul', () => {
    const { names, clocks, remarks } = replayed(CONSUL_SNAPSHOT)
    assert.deepEqual(names, ['s1 127.0.0.1:8301', 'my node [::1]:8302'])
    assert.deepEqual(clocks, { member: 6, event: 2, query: 7 })
    assert.deepEqual(remarks, [])
  })

  test('replays to the same state before and after compaction', () => {
    const log = new SnapshotLog(false)
    let text = log.joined('a', '10.0.0.1:8301') + log.joined('b', '10.0.0.2:8301')
    text +=
      log.advanceClocks({ member: 3, event: 0, query: 0 }) +
      log.removed('b') +
      log.advanceClocks({ member: 3, event: 5, query: 2 })
    assert.equal(
      text,
      'alive: a 10.0.0.1:8301\nalive: b 10.0.0.2:8301\nclock: 3\nnot-alive: b\nevent-clock: 5\nquery-clock: 2\n',
    )
    const fromLines = replayed(text)
    const fromCompacted = replayed(log.serialize())
    assert.deepEqual(fromLines.names, fromCompacted.names)
    assert.deepEqual(fromLines.clocks, fromCompacted.clocks)
  })

  test('a leave clears the state unless rejoin_after_leave is set', () => {
    const log = new SnapshotLog(false)
    const text = log.joined('a', '10.0.0.1:8301') + log.advanceClocks({ member: 9, event: 1, query: 1 }) + log.leave()
    // Nothing is recorded after the leave.
    assert.equal(log.removed('a') + log.joined('b', 'x:1') + log.advanceClocks({ member: 10, event: 1, query: 1 }), '')
    assert.deepEqual(replayed(text).names, [])
    assert.deepEqual(replayed(text).clocks, { member: 0, event: 0, query: 0 })
    const rejoining = replayed(text, true)
    assert.deepEqual(rejoining.names, ['a 10.0.0.1:8301'])
    assert.deepEqual(rejoining.clocks, { member: 9, event: 1, query: 1 })
    assert.deepEqual(rejoining.remarks, ['serf: Ignoring previous leave in snapshot'])
    assert.deepEqual(replayed(log.serialize()).names, [])
  })

  test('skips comments and old coordinates, and warns of invalid lines', () => {
    const { names, remarks } = replayed(
      '# hello\ncoordinate: {"Vec":[]}\nalive: a 10.0.0.1:1\nalive: \nclock: x\nwhat?\nalive: b 10.0.',
    )
    assert.deepEqual(names, ['a 10.0.0.1:1'])
    assert.deepEqual(remarks, [
      'serf: Failed to parse address: alive: ',
      'serf: Failed to convert clock time: x',
      'serf: Unrecognized snapshot line: what?',
    ])
  })

  test('the compaction threshold grows with the pool', () => {
    const log = new SnapshotLog(false)
    assert.equal(log.bytesMax, 131_072)
    for (let i = 0; i < 1000; i++) log.joined(`n${i}`, '10.0.0.1:8301')
    assert.equal(log.bytesMax, 256_000)
  })
})
