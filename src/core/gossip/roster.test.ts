/** Tests the roster's indexes, the order of intents, and its challenges to members that seem to be leaving. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { Roster, type RosterOptions } from './roster.ts'
import { GossipTimers } from './timers.ts'

function makeRoster(overrides: object = {}): Roster {
  return new Roster({
    self: 'self',
    timers: { now: 0, after: (_: number, run: () => void) => run },
    clock: { isPlausible: () => true, witness() {} },
    config: {},
    flaps: { add() {} },
    decodeTags: (meta: Uint8Array) => ({ role: meta[0] === 1 ? 'consul' : 'node' }),
    challenge() {},
    notify() {},
    warn() {},
    ...overrides,
  } as unknown as RosterOptions)
}

test('the servers, and the members of a name, are those that a scan finds', () => {
  const random = seededRandom(1)
  const names = ['a', 'A', 'b', 'web', 'Web', 'WEB']
  const roster = makeRoster()
  const sorted = (members: { name: string }[]) => members.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  let removals = 0
  for (let LTime = 1; LTime < 2000; LTime++) {
    const name = names[random.int(names.length)]!
    const node = { name, address: { host: '10.0.0.1', port: 1 }, meta: Uint8Array.of(random.int(2)) } as never
    const size = roster.size
    const steps = [
      () => roster.nodeJoined(node),
      () => roster.nodeUpdated(node),
      () => roster.nodeLeft(node),
      () => roster.leaveIntent({ LTime, Node: name, Prune: true }),
    ]
    steps[random.int(steps.length)]!()
    if (roster.size < size) removals++
    const all = sorted(roster.all()) as ReturnType<Roster['all']>
    assert.deepEqual(
      sorted(roster.servers()),
      all.filter(({ tags }) => tags.role === 'consul'),
    )
    assert.deepEqual(
      sorted(roster.named(name)),
      all.filter((each) => each.name.toLowerCase() === name.toLowerCase()),
    )
  }
  assert.ok(removals > 10)
})

test('a forced leave frees the name of a failed member, also if the refutation of its successor arrives first', () => {
  function after(...intents: ['joinIntent' | 'leaveIntent', number][]) {
    const roster = makeRoster()
    const node = { name: 'a', address: { host: '10.0.0.1', port: 1 }, meta: Uint8Array.of(1) } as never
    roster.nodeJoined(node)
    roster.joinIntent({ LTime: 5, Node: 'a' })
    roster.nodeLeft(node)
    for (const [kind, LTime] of intents) roster[kind]({ LTime, Node: 'a', Prune: false })
    return { status: roster.get('a')!.status, ...roster.times() }
  }
  const expected = { status: 'left', StatusLTimes: { a: 8 }, LeftMembers: [] }
  assert.deepEqual(after(['leaveIntent', 7], ['joinIntent', 8]), expected)
  assert.deepEqual(after(['joinIntent', 8], ['leaveIntent', 7]), expected)
  assert.equal(after(['joinIntent', 8], ['leaveIntent', 4]).status, 'failed', 'a leave from before its last join')
})

test('a member is challenged in every broadcast timeout for as long as it is leaving, and at no other time', () => {
  const TIMEOUT_MS = 5000
  const random = seededRandom(1)
  const timers = new GossipTimers(0)
  const config = { broadcastTimeoutMs: TIMEOUT_MS, reapIntervalMs: 1e9 }
  const challenges = new Map<string, number>()
  const challenge = ({ name }: { name: string }, time: number) => challenges.set(name, time)
  const roster = makeRoster({ timers, config, challenge, isAlive: () => false })
  const names = ['a', 'b', 'self']
  let repeats = 0
  for (let LTime = 1; LTime < 500; LTime++) {
    const name = names[random.int(names.length)]!
    const node = { name, address: { host: '10.0.0.1', port: 1 }, meta: Uint8Array.of(0) } as never
    const isUp = ['alive', 'leaving'].includes(roster.get(name)?.status ?? '')
    const steps = [
      () => (isUp ? roster.nodeLeft(node) : roster.nodeJoined(node)),
      () => roster.joinIntent({ LTime, Node: name }),
      () => roster.leaveIntent({ LTime, Node: name, Prune: false }),
    ]
    steps[random.int(steps.length)]!()
    const leaving = ['a', 'b'].filter((each) => roster.get(each)?.status === 'leaving')
    const earlier = new Map(challenges)
    challenges.clear()
    timers.run(timers.now + TIMEOUT_MS)
    assert.deepEqual([...challenges.keys()].sort(), leaving)
    repeats += leaving.filter((each) => earlier.get(each) === challenges.get(each)).length
    roster.check()
  }
  assert.ok(repeats > 10)
})
