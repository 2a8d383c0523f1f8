/** Tests for how long an address stays exempt after it was let in for lack of a leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RaftStatus } from '../../core/raft/raft.ts'
import { strangerCheck } from './strangers.ts'

const PEER = { id: 'peer', address: '10.0.0.2:8300', suffrage: 'voter' } as const
const OUTSIDER = '10.9.9.9:8300'

/** @returns whether the outsider is refused at a later time, a second after this server has heard from a leader */
function afterOutage(): (now: number, leader: RaftStatus['leader']) => boolean {
  const state = { now: 0, leader: null, quorumAt: null, configuration: { servers: [PEER] } }
  const raft = { status: () => state as unknown as RaftStatus, quorumAt: () => state.quorumAt }
  const isStranger = strangerCheck({ now: () => state.now }, raft, () => undefined)
  assert.equal(isStranger(OUTSIDER), false)
  return (now, leader) => {
    Object.assign(state, { now, leader, quorumAt: now - 1_000 })
    return isStranger(OUTSIDER)
  }
}

test('it is refused once a peer leads, and during a later election', () => {
  assert.equal(afterOutage()(2_000, PEER), true)
  assert.equal(afterOutage()(60_000, null), true)
})

test('its own leadership does not count against it', () => {
  const isRefused = afterOutage()
  assert.equal(isRefused(10_000, { ...PEER, id: '', address: OUTSIDER }), false)
  assert.equal(isRefused(20_000, null), false)
})
