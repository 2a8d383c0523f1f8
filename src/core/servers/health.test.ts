/**
 * Transcripts of the machine in front of scripted servers, which respond at once. A line is the time and the effect.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checked } from '../../../test/support/checked.ts'
import { Cancellation } from '../../model/cancellation.ts'
import type { ServerStatus } from '../../model/cluster/server-status.ts'
import type { ServerInfo } from '../gossip/servers.ts'
import { type HealthEffect, type HealthInput, ServerHealth } from './health.ts'

type Behavior = 'healthy' | 'lag' | 'link' | 'election' | 'refuses connections' | 'frozen'

const SERVERS = ['a', 'b', 'c'].map((address) => ({ address, datacenter: 'dc1' }) as ServerInfo)
const [A, B] = SERVERS as [ServerInfo, ServerInfo]
const TOPOLOGY = {
  datacenter: 'dc1',
  all: () => SERVERS,
  of: () => SERVERS,
  link: () => ({ isOpen: true, isQueued: false, isSuspect: false, slowness: 1 }),
  holdsCalls: () => false,
}

function statusOf(behavior: Behavior, sentAt: number): ServerStatus | undefined {
  if (behavior === 'refuses connections') return undefined
  const quorumAt = behavior === 'election' ? 0 : sentAt
  const degraded = behavior === 'lag' || behavior === 'link' ? behavior : ''
  return { sentAt, freshAt: quorumAt, quorumAt, knownLeader: true, leads: false, degraded, reportsWatches: true }
}

function describe(effect: HealthEffect): string {
  if (effect.kind === 'probe') return `probe ${effect.address}`
  if (effect.kind === 'demote') return `demote ${effect.server.address}`
  if (effect.kind === 'quorum-lost') return effect.kind
  return `leave ${effect.server.address} (${effect.reason}) for ${effect.candidates.map(({ address }) => address)}`
}

/** @param script inputs with their times. Only server a misbehaves, and only it may be watched */
function transcript(behavior: Behavior, isWatched: boolean, script: [number, HealthInput][], until: number): string[] {
  const watched = (address: string) => isWatched && address === 'a'
  const core = checked(
    new ServerHealth(0, { ...TOPOLOGY, isWatched: watched }, { pollMs: 4_500, quorumLossMs: 13_000, holdMs: 7_000 }),
  )
  const lines: string[] = []
  for (const inputs = [...script]; ;) {
    const isScripted = inputs.length > 0 && inputs[0]![0] <= core.wakeAt()
    const [now, input] = isScripted ? inputs.shift()! : [core.wakeAt(), { kind: 'tick' } as const]
    if (now > until) return lines
    core.step(now, input)
    for (let effects = core.take(); effects.length > 0; effects = core.take()) {
      for (const effect of effects) {
        lines.push(`${now} ${describe(effect)}`)
        if (effect.kind === 'search') core.step(now, { kind: 'searched', address: effect.server.address })
        if (effect.kind === 'probe' && behavior !== 'frozen')
          core.step(now, { kind: 'probed', address: effect.address, status: statusOf(behavior, now) })
      }
    }
  }
}

const need = (at: number, toleratedMs: number): [number, HealthInput] => [
  at,
  { kind: 'probe', address: 'a', toleratedMs },
]
const review = (at: number): [number, HealthInput] => [at, { kind: 'review', server: A }]
const oldWatch = (at: number): [number, HealthInput] => [at, { kind: 'old-watch', address: 'a' }]
const suspect = (at: number, server: ServerInfo): [number, HealthInput] => [at, { kind: 'suspect', server }]

function waiting(at: number, isConsistent: boolean, needsLeader = true): [number, HealthInput] {
  const read = { datacenter: 'dc1', needsLeader, isConsistent, arrivedAt: at, signal: new Cancellation() }
  return [at, { kind: 'read-began', read }]
}

const probes = (...times: number[]) => times.map((at) => `${at} probe a`)

const CASES: Record<string, [...Parameters<typeof transcript>, expected: string[]]> = {
  'a server on which nothing waits is not probed': ['healthy', false, [], 60_000, []],
  'a watched server is polled': ['healthy', true, [], 10_000, probes(4_500, 9_000)],
  'consumers share a probe that is as recent as each tolerates': [
    'healthy',
    false,
    [need(0, 500), need(200, 250), need(300, 250), need(700, 500), need(800, 500)],
    1_000,
    probes(0, 300, 800),
  ],
  'one probe is in flight at a time, for all callers': [
    'frozen',
    true,
    [need(0, 0), need(600, 500), review(700), waiting(800, true)],
    7_000,
    probes(0),
  ],
  'only a review acts on a bad verdict': [
    'link',
    true,
    [need(1_000, 0)],
    5_000,
    [...probes(1_000, 4_500), '4500 leave a (link) for b,c'],
  ],
  'any probe that finds a watched server lagging starts a review': [
    'lag',
    true,
    [need(1_000, 0)],
    2_000,
    ['1000 probe a', '1000 leave a (lag) for b,c'],
  ],
  'reviews are a second apart': ['healthy', false, [review(0), review(999), review(1_000)], 2_000, probes(0, 1_000)],
  'a server that does not respond is demoted, and left for a suspect one last': [
    'refuses connections',
    false,
    [suspect(0, B), review(0)],
    0,
    ['0 probe a', '0 demote a', '0 leave a (no response) for c,b'],
  ],
  'a server that lags is not left for a suspect one': [
    'lag',
    false,
    [suspect(0, B), review(0)],
    0,
    ['0 probe a', '0 leave a (lag) for c'],
  ],
  'a second silence within 15 s demotes a server': [
    'healthy',
    false,
    [suspect(0, A), suspect(15_000, A), suspect(29_999, A)],
    30_000,
    ['29999 demote a'],
  ],
  'a second silence moves its watches too, but not to a server that has been silent': [
    'healthy',
    true,
    [suspect(0, B), suspect(1, A), suspect(2, A)],
    2,
    ['2 demote a', '2 leave a (silence) for c'],
  ],
  'an old watch has its server probed, and reviewed once that is known to be cut off': [
    'link',
    false,
    [oldWatch(0), oldWatch(100)],
    100,
    [...probes(0, 100), '100 leave a (link) for b,c'],
  ],
  'old watches probe a healthy server four times a second': [
    'healthy',
    false,
    [oldWatch(0), oldWatch(249), oldWatch(250)],
    250,
    probes(0, 250),
  ],
  'a waiting read needs no probes besides the polls': [
    'healthy',
    true,
    [waiting(0, false)],
    14_000,
    probes(0, 4_500, 9_000, 13_500),
  ],
  "a consistent read, as a lock's is, keeps the evidence of a leader within a second": [
    'healthy',
    false,
    [waiting(0, true)],
    3_000,
    probes(0, 1_000, 2_000, 3_000),
  ],
  'the probes of other consumers count for a consistent read': [
    'healthy',
    false,
    [waiting(0, true), need(700, 500), need(1_400, 500)],
    3_000,
    probes(0, 700, 1_400, 2_400),
  ],
  'an election moves no agent, is asked about only at the end, and fails the reads after 13 s': [
    'election',
    true,
    [waiting(0, false)],
    13_000,
    [...probes(0, 4_500, 5_500, 9_000, 12_300, 12_700), '13000 quorum-lost'],
  ],
  'servers that only forward a read need no leader': [
    'election',
    true,
    [waiting(0, false, false)],
    14_000,
    probes(0, 4_500, 9_000, 13_500),
  ],
  'without any evidence, each read waits for the hold timeout': [
    'frozen',
    false,
    [waiting(0, false), waiting(2_000, false)],
    20_000,
    ['0 probe a', '7000 quorum-lost', '9000 quorum-lost'],
  ],
}

for (const [name, [behavior, isWatched, script, until, expected]] of Object.entries(CASES))
  test(name, () => assert.deepEqual(transcript(behavior, isWatched, script, until), expected))

test('a server whose connection has gone silent has no known age until it responds again', () => {
  const topology = { ...TOPOLOGY, isWatched: () => true }
  const core = checked(new ServerHealth(0, topology, { pollMs: 4_500, quorumLossMs: 13_000, holdMs: 7_000 }))
  core.step(0, { kind: 'probed', address: 'a', status: statusOf('healthy', 0) })
  core.step(800, { kind: 'suspect', server: A })
  assert.equal(core.ageMs(900, 'a'), Number.POSITIVE_INFINITY)
  core.step(1_000, { kind: 'probed', address: 'a', status: statusOf('healthy', 500) })
  assert.equal(core.ageMs(1_000, 'a'), 500)
})
