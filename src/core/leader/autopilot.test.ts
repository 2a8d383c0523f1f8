/** Tests joining, promoting and removing Raft peers, and bootstrapping. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  bootstrapPeers,
  cleanup,
  type Health,
  isHealthy,
  type Peer,
  planJoin,
  planLeave,
  promotions,
  regainsVote,
  type ServerIdentity,
  serverOf,
} from './autopilot.ts'

const server = (n: number, fields: Partial<ServerIdentity> = {}): ServerIdentity => ({
  name: `s${n}`,
  id: `id${n}`,
  address: `10.0.0.${n}:8300`,
  alive: true,
  raftVersion: 3,
  bootstrap: false,
  expect: 3,
  ...fields,
})
const peer = (n: number, suffrage: Peer['suffrage'] = 'voter'): Peer => ({
  id: `id${n}`,
  address: `10.0.0.${n}:8300`,
  suffrage,
})
const three = [server(1), server(2), server(3)]
const voters = [peer(1), peer(2), peer(3)]

test('servers are recognized by their tags, excluding clients and other datacenters', () => {
  const tags = { role: 'consul', dc: 'dc1', port: '8300', id: 'x', raft_vsn: '3', expect: '3', segment: '' }
  const member = { name: 'a', addr: '10.0.0.1', status: 'alive', tags } as const
  assert.deepEqual(serverOf(member, 'dc1'), { ...server(1), name: 'a', id: 'x' })
  assert.equal(serverOf(member, 'dc2'), undefined)
  assert.equal(serverOf({ ...member, tags: { ...tags, role: 'node' } }, 'dc1'), undefined)
  assert.equal(serverOf({ ...member, addr: '::1' }, 'dc1')?.address, '[::1]:8300')
  assert.equal(serverOf({ ...member, tags: { ...tags, raft_vsn: '2' } }, 'dc1')?.id, '10.0.0.1:8300')
})

test('a new server joins as a non-voter, and a known one changes nothing', () => {
  const four = [...three, server(4)]
  assert.deepEqual(planJoin(server(4), four, voters, 'id1').changes, [
    { kind: 'add-nonvoter', id: 'id4', address: '10.0.0.4:8300' },
  ])
  assert.deepEqual(planJoin(server(3), three, voters, 'id1').changes, [])
  const old = [server(1), server(2, { raftVersion: 2 }), server(4)]
  assert.equal(planJoin(server(4), old, voters, 'id1').changes[0]?.kind, 'add-voter')
})

test('servers with new addresses keep their votes and are updated in one change, even if they swapped', () => {
  const moved = server(3, { address: '10.0.0.9:8300' })
  const to = (...servers: [id: string, n: number][]) => [
    { kind: 're-address', servers: servers.map(([id, n]) => ({ id, address: `10.0.0.${n}:8300` })) },
  ]
  assert.deepEqual(planJoin(moved, [server(1), server(2), moved], voters, 'id1').changes, to(['id3', 9]))
  assert.deepEqual(
    planJoin(moved, [server(1), server(2), moved], voters, 'id3').changes,
    to(['id3', 9]),
    'the leader too',
  )
  const around = [2, 3, 1].map((n, i) => server(i + 1, { address: `10.0.0.${n}:8300` }))
  for (const each of around) {
    assert.deepEqual(planJoin(each, around, voters, 'id1').changes, to(['id1', 2], ['id2', 3], ['id3', 1]))
  }
  // The third server is not back yet, and another has its address.
  const gone = [around[0]!, around[1]!, server(3, { alive: false })]
  assert.deepEqual(planJoin(around[0]!, gone, voters, 'id1').changes, [
    { kind: 'remove', id: 'id3' },
    ...to(['id1', 2], ['id2', 3]),
  ])
})

test('a new server at a known address replaces the old peer', () => {
  const replaced = server(3, { id: 'new' })
  assert.deepEqual(planJoin(replaced, three, voters, 'id1').changes, [
    { kind: 'remove', id: 'id3' },
    { kind: 'add-nonvoter', id: 'new', address: '10.0.0.3:8300' },
  ])
  assert.deepEqual(planJoin(server(1), three, [peer(2)], 'id1').changes, [], 'a leader that was removed')
})

test('a second server in bootstrap mode is not added', () => {
  const both = [server(1, { bootstrap: true }), server(2, { bootstrap: true })]
  const { changes, error } = planJoin(both[1]!, both, [peer(1)], 'id1')
  assert.deepEqual(changes, [])
  assert.match(error ?? '', /bootstrap mode/)
})

test('a removed voter regains its vote at once only with its log and a working disk, and if the quorum stays', () => {
  const stats = { LastContact: 'never', LastTerm: 3, LastIndex: 800 }
  const two = [peer(1), peer(2), peer(4, 'nonvoter')]
  assert.equal(regainsVote(two, stats), true)
  assert.equal(regainsVote(voters, stats), false)
  assert.equal(regainsVote([peer(1)], stats), false)
  for (const unfit of [undefined, { ...stats, LastIndex: 0 }, { ...stats, DiskError: 'full' }])
    assert.equal(regainsVote(two, unfit), false)
})

test('a server that left is removed, unless it is the leader', () => {
  assert.deepEqual(planLeave(server(3), voters, 'id1'), [{ kind: 'remove', id: 'id3' }])
  assert.deepEqual(planLeave(server(1), voters, 'id1'), [])
  assert.deepEqual(planLeave(server(4), voters, 'id1'), [])
})

test('a server is healthy if alive, in contact with the leader, in its term and not far behind', () => {
  const criteria = { lastTerm: 3, lastIndex: 1000, config: { LastContactThreshold: 200e6, MaxTrailingLogs: 250 } }
  const stats = { LastContact: '10ms', LastTerm: 3, LastIndex: 800 }
  assert.equal(isHealthy(true, stats, 10e6, criteria), true)
  assert.equal(isHealthy(false, stats, 10e6, criteria), false)
  assert.equal(isHealthy(true, undefined, 10e6, criteria), false)
  assert.equal(isHealthy(true, stats, undefined, criteria), false)
  assert.equal(isHealthy(true, stats, 201e6, criteria), false)
  assert.equal(isHealthy(true, { ...stats, LastTerm: 2 }, 10e6, criteria), false)
  assert.equal(isHealthy(true, { ...stats, LastIndex: 749 }, 10e6, criteria), false)
})

test('a non-voter is promoted after the stabilization time', () => {
  const config = { ServerStabilizationTime: 10e9 }
  const peers = [peer(1), peer(2, 'nonvoter')]
  const since = (healthy: boolean, at: number) =>
    new Map<string, Health>([['id2', { healthy, since: at, stableSince: null }]])
  assert.deepEqual(promotions(peers, since(true, 0), 10_000, config), [
    { kind: 'add-voter', id: 'id2', address: '10.0.0.2:8300' },
  ])
  assert.deepEqual(promotions(peers, since(true, 1), 10_000, config), [])
  assert.deepEqual(promotions(peers, since(false, 0), 10_000, config), [])
  assert.deepEqual(promotions(peers, new Map(), 10_000, config), [])
})

test('dead servers are removed only if they are a minority', () => {
  const config = { CleanupDeadServers: true, MinQuorum: 0 }
  const failed = (...names: string[]) => new Set(names)
  assert.deepEqual(cleanup(three, failed('s3'), voters, 'id1', config), { forceLeave: ['s3'], changes: [] })
  const renamed = [...three, server(3, { name: 'former' })]
  assert.deepEqual(cleanup(renamed, failed('s3', 'former'), voters, 'id1', config).forceLeave, ['s3', 'former'])
  const both = cleanup(three, failed('s2', 's3'), voters, 'id1', config)
  assert.deepEqual([both.forceLeave, both.changes], [[], []])
  assert.match(both.error ?? '', /too many/)
  assert.deepEqual(cleanup(three.slice(0, 2), failed(), voters, 'id1', config).changes, [{ kind: 'remove', id: 'id3' }])
  const guarded = cleanup(three, failed('s3'), voters, 'id1', { ...config, MinQuorum: 3 })
  assert.deepEqual(guarded.forceLeave, [])
  assert.deepEqual(
    cleanup(three, failed('s2', 's3'), [peer(1), peer(2, 'nonvoter'), peer(3, 'nonvoter')], 'id1', config).forceLeave,
    ['s2', 's3'],
    'non-voters are always removed',
  )
  assert.deepEqual(cleanup(three, failed('s3'), voters, 'id1', { ...config, CleanupDeadServers: false }).forceLeave, [])
})

test('the cluster bootstraps when the expected servers have joined and agree', () => {
  assert.equal(bootstrapPeers(three.slice(0, 2), 3), undefined)
  assert.deepEqual(bootstrapPeers(three, 3), voters)
  assert.deepEqual(bootstrapPeers([...three.slice(0, 2), server(3, { alive: false })], 3), voters)
  assert.deepEqual(bootstrapPeers([...three, server(4, { expect: 5 })], 3), {
    error: 'Member has a conflicting expect value. All nodes should expect the same number.',
    member: server(4).name,
  })
  assert.deepEqual(bootstrapPeers([...three, server(4, { bootstrap: true })], 3), {
    error: 'Member has bootstrap mode. Expect disabled.',
    member: server(4).name,
  })
  const old = bootstrapPeers([server(1), server(2, { raftVersion: 2, id: '10.0.0.2:8300' }), server(3)], 3)
  assert.deepEqual((old as Peer[])[0], { ...peer(1), id: '10.0.0.1:8300' })
})
