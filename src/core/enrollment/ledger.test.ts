import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom, shuffle } from '../../base/random.ts'
import type { Ledger, NodeRecord } from '../../model/cluster/enrollment.ts'
import { endOf, mergeLedgers, UNCONFIRMED, wasRemoved } from './ledger.ts'

const EMPTY: Ledger = { ServerRecords: [], RemovedHashes: [], EndedTokens: [] }
const JOINED: NodeRecord = {
  Node: 's',
  Datacenter: 'dc1',
  Role: 'server',
  CredentialHash: 'a',
  JoinedAt: 1,
  From: '',
  TokenID: '',
}
const mergeAll = (news: Partial<Ledger>[], now = 0) =>
  news.reduce<Ledger>((own, each) => mergeLedgers(own, each, now), EMPTY)

test("the latest of a server's records wins in any order, and only in its own datacenter", () => {
  const random = seededRandom(1)
  const namesake = { ...JOINED, Datacenter: 'dc2' }
  const life: NodeRecord[] = [
    JOINED,
    { ...JOINED, KeyHash: 'z', KeyChanges: 1 },
    // A copy changes its key again and again while the operator shuts it out.
    { ...JOINED, KeyHash: 'y', KeyChanges: 9 },
    { ...JOINED, KeyHash: UNCONFIRMED, KeyChanges: 1, KeyConfirmations: 1 },
    { ...JOINED, KeyHash: 'b', KeyChanges: 1, KeyConfirmations: 2 },
    { ...JOINED, RemovedAt: 5 },
    { ...JOINED, Node: 'S', CredentialHash: 'b', JoinedAt: 6 },
  ]
  for (let round = 0; round < 200; round++) {
    const known = life.slice(0, 1 + random.int(life.length))
    const news = shuffle([...known, ...known, namesake], random).map((record) => ({ ServerRecords: [record] }))
    assert.deepEqual(new Set(mergeAll(news).ServerRecords), new Set([known.at(-1), namesake]))
  }
})

test('a full list of removals keeps the recent ones, whichever server is behind', () => {
  const range = (from: number) => ({ RemovedHashes: Array.from({ length: 2000 }, (_, i) => String(from + i)) })
  for (const news of [
    [range(0), range(500)],
    [range(500), range(0)],
  ])
    assert.deepEqual(mergeAll(news).RemovedHashes, range(500).RemovedHashes)
})

test('no removal is forgotten, however many follow and whichever server has heard of it', () => {
  const random = seededRandom(1)
  const ids = shuffle(
    Array.from({ length: 9000 }, (_, i) => String(i)),
    random,
  )
  const range = (from: number) => ({ RemovedHashes: ids.slice(from, from + 1500) })
  const ServerRecords = ids.slice(6000, 8500).map((id) => ({ ...JOINED, Node: id, CredentialHash: id, RemovedAt: 1 }))
  const ledger = mergeAll([
    mergeAll([0, 1500, 3000].map(range)),
    mergeAll([4500, 1000, 0].map(range)),
    { ServerRecords },
  ])
  const listed = new Set(ledger.ServerRecords.map((each) => each.CredentialHash))
  assert.deepEqual(
    ids.filter((id) => wasRemoved(ledger, id) || listed.has(id)),
    ids.slice(0, 8500),
  )
  assert.deepEqual(mergeAll([ledger, ledger]), ledger)
})

test('no ended token is forgotten before it has expired', () => {
  const EndedTokens = Array.from({ length: 10_500 }, (_, i) => ({
    ID: String(i),
    ExpiresAt: new Date(i * 600_000).toISOString(),
    IsRevoked: i % 2 === 0,
  }))
  const ledger = mergeAll([{ EndedTokens }, { EndedTokens: [{ ...EndedTokens[0]!, IsRevoked: false }] }])
  for (const token of EndedTokens) assert.equal(endOf(ledger, token), token.IsRevoked ? 'revoked' : 'spent')
  assert.equal(endOf(ledger, { ...EndedTokens[0]!, ID: 'valid' }), undefined)
  assert.deepEqual(mergeAll([ledger], 5 * 86_400_000).Archive, [])
})

test('a revocation outlasts news that the token is spent, until a day after its expiry', () => {
  const revoked = { ID: 'a', ExpiresAt: new Date(1000).toISOString(), IsRevoked: true }
  const news = [{ EndedTokens: [revoked] }, { EndedTokens: [{ ...revoked, IsRevoked: false }] }]
  assert.deepEqual(mergeAll(news, 86_400_000).EndedTokens, [revoked])
  assert.deepEqual(mergeAll(news, 86_402_000).EndedTokens, [])
})
