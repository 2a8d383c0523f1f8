/** The guarantees of the choice of a cluster hold in every combination of its facts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decideChange, type Encounter } from './cluster-rules.ts'

const BOTH = [false, true]
const VALUES: { [Fact in keyof Encounter]: Encounter[Fact][] } = {
  lead: ['new-list', 'known-list', 'operator', 'incoming-join', 'memory', 'gossip'],
  standing: ['new', 'rival', 'superseded', 'former'],
  ownServers: ['alive', 'gone'],
  restOfList: ['own-pool', 'silent', 'none'],
  hasJoinAddresses: BOTH,
  hasSameData: BOTH,
  hasAllAddresses: BOTH,
  isAtKnownAddress: BOTH,
  hasQuorum: BOTH,
  hasWaited: BOTH,
  hasSeenOwnServer: BOTH,
}

const CHANGES = Object.entries(VALUES)
  .reduce<object[]>((all, [fact, values]) => all.flatMap((each) => values.map((it) => ({ ...each, [fact]: it }))), [{}])
  .filter((each) => decideChange(each as Encounter) !== undefined) as Encounter[]

function valuesOf(fact: keyof Encounter, isMeant: (encounter: Encounter) => boolean): unknown[] {
  return [...new Set(CHANGES.filter(isMeant).map((encounter) => encounter[fact]))].sort()
}

test('only new join addresses take an agent from living servers to a cluster that was never its own', () => {
  const leads = valuesOf('lead', ({ ownServers, standing }) => ownServers === 'alive' && standing !== 'former')
  assert.deepEqual(leads, ['new-list'])
})

test('no join and no gossip takes an agent from living servers', () => {
  const leads = valuesOf('lead', ({ ownServers }) => ownServers === 'alive')
  assert.deepEqual(leads, ['known-list', 'memory', 'new-list'])
})

test('a rival collects no agent, unless it has taken the addresses of all its servers', () => {
  const standings = valuesOf('standing', ({ lead, hasAllAddresses }) => lead === 'incoming-join' && !hasAllAddresses)
  assert.deepEqual(standings, ['new'])
})

test('only an operator sends an agent back to the servers from before a restore', () => {
  const leads = valuesOf('lead', ({ standing, hasAllAddresses }) => standing === 'superseded' && !hasAllAddresses)
  assert.deepEqual(leads, ['new-list', 'operator'])
})
