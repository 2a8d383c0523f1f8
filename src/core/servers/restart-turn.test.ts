import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerCondition } from '../../model/cluster/status.ts'
import { type OtherServer, turnObstacle } from './restart-turn.ts'

const STATS = { LastContact: '10ms', LastTerm: 1, LastIndex: 1000 }
const FIT: ServerCondition = {
  AgeMs: 10,
  QuorumAgeMs: 10,
  KnownLeader: true,
  LeaderUnreachable: false,
  Degraded: '',
  DiskMs: 0,
  CpuMs: 0,
}
const server = (stats: OtherServer['stats'], more = {}) => ({ name: 's', isVoter: true, isAlive: true, stats, ...more })
const ours = (change: Partial<ServerCondition> = {}) => server({ ...STATS, Condition: { ...FIT, ...change } })
const obstacle = (...others: OtherServer[]) => turnObstacle({ isVoter: true, lastIndex: 1000 }, others) ?? ''
const FAILED = server('silent', { isAlive: false })

test('a server may restart if the others are a quorum, or it is the only voter', () => {
  assert.equal(obstacle(), '')
  assert.equal(obstacle(server(STATS, { isVoter: false })), '')
  assert.equal(obstacle(ours(), server(STATS)), '')
  assert.equal(turnObstacle({ isVoter: false, lastIndex: 0 }, [ours(), FAILED]), undefined)
  assert.match(obstacle(ours()), /needs 2 of its 2 voters$/)
  assert.match(obstacle(ours(), server(STATS, { isVoter: false })), /cannot spare/)
})

test('a server that could not commit at once does not count', () => {
  const unfit = [
    ...[FAILED, server('error'), server({ ...STATS, DiskError: 'full' })],
    ...[server({ ...STATS, LastContact: 'never' }), server({ ...STATS, LastIndex: 1 })],
    ...[ours({ AgeMs: null }), ours({ AgeMs: 2000 }), ours({ KnownLeader: false }), ours({ DiskMs: 5000 })],
  ]
  for (const other of unfit) {
    assert.match(obstacle(ours(), other), /cannot spare.*not healthy: s/)
    assert.equal(obstacle(ours(), ours(), ours(), other), '')
  }
})

test('servers take turns even if the cluster could spare two', () => {
  assert.match(obstacle(ours(), ours(), ours(), server({ ...STATS, Restarting: true })), /is restarting/)
  assert.match(obstacle(ours(), ours(), ours(), server('silent')), /does not respond/)
})
