/** The events of commits, and what a token sees of them. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { makeSecrets } from '../../base/logging/secrets.ts'
import type { StoredEvent } from '../../model/catalog/history.ts'
import { reportedOrigin, requestOrigin } from '../../model/catalog/origin.ts'
import type { Command } from '../../model/command.ts'
import { decodeCommand, encodeCommand } from '../../wire/raft/command.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { makeAuthorizer, Permissions } from '../acl/permissions.ts'
import { parseRules } from '../acl/rules.ts'
import { eventsOf } from '../store/catalog/history-events.ts'
import { sampleMeshRows } from '../store/testing/mesh-samples.ts'
import { eventSelector, filterRows, seesNoEvent } from './selection.ts'

const ANY = { Node: '', ServiceName: '', ServiceID: '' }

function recorded(): StoredEvent[] {
  const { store, apply } = makeCluster()
  const events: StoredEvent[] = []
  const context = { date: () => 1, redact: makeSecrets().redact }
  store.onCommit((commit) => events.push(...store.read((txn) => eventsOf(commit, txn, context))))
  const register = (Node: string, name: string, Output: string) => {
    const Check = aCheck({ Node, CheckID: name || 'node', ServiceID: name, Status: 'critical', Output })
    const body = { ...aRegistration({ Node, SkipNodeUpdate: true }), Check }
    apply({ type: 'Register', body: name ? { ...body, Service: aService({ ID: name, Service: name }) } : body })
  }
  register('N1', 'web', 'GET https://me:hunter22@web/?token=abc: 500')
  register('n1', 'web', 'only the output has changed')
  register('n1', 'secret', 'hidden output')
  register('n1', '', '')
  const stamp = { time: 5, accessor: 'agent', origin: requestOrigin('10.0.0.7', 'deploy') }
  apply(decodeCommand(encodeCommand({ type: 'Deregister', body: { Node: 'n1' }, stamp })) as Command)
  return events
}

function seen(rules: string[], selection = {}): StoredEvent[] {
  const authorizer: Authorizer = { all: false, allowed: (resource, _, name) => rules.includes(`${resource} ${name}`) }
  const select = eventSelector({ ...ANY, ...selection }, authorizer)
  return recorded().flatMap((event) => select(event) ?? [])
}

test('a token sees the events of the recorded names that it may read', () => {
  assert.deepEqual([seen([]), seen(['service web']), seen(['node n1', 'service web'])], [[], [], []])
  const events = seen(['node N1', 'service web'], { ServiceName: 'WEB' })
  assert.deepEqual(events.map(({ Type, ServiceID }) => `${Type} ${ServiceID}`.trim()).sort(), [
    ...['check-removed web', 'health', 'health web', 'instance-deregistered web', 'instance-registered web'],
    'node-deregistered',
  ])
  assert.doesNotMatch(JSON.stringify(events), /secret|hidden output|hunter22|abc|deploy|10\.0\.0\.7|agent/)
  assert.deepEqual(seen(['node N1', 'service web'], { ServiceName: 'secret' }), [], 'nor where a hidden service ran')
})

test('an operator sees who asked for a removal, and which agent says so', () => {
  const removal = seen(['node N1', 'service web', 'operator ']).find(({ Type }) => Type === 'instance-deregistered')!
  const { Time, Cause, AccessorID, CallerAddress, ReportedBy, WithNode } = removal
  assert.deepEqual(
    [Time, Cause, AccessorID, CallerAddress, ReportedBy, WithNode],
    [5, 'request', 'deploy', '10.0.0.7', 'agent', true],
  )
  const forged = reportedOrigin({ Cause: 'node-reaped', AccessorID: 'x'.repeat(999), Address: '' })
  assert.deepEqual([forged.Cause, forged.AccessorID.length], ['unknown', 64])
})

test('no file needs to be read for a token that may read no node', () => {
  const isBlind = (rules: string) => seesNoEvent(makeAuthorizer(new Permissions(parseRules(rules)), 'deny', ''))
  const rules = ['', 'key "a" { policy = "write" }', 'node "a" { policy = "read" }', 'service "a" { policy = "write" }']
  assert.deepEqual(rules.map(isBlind), [true, true, false, false])
})

test('the secret of a token is hidden in an output, also on a server that has never resolved it', () => {
  const { store, apply } = makeCluster()
  const token = { ...sampleMeshRows()['acl-tokens'][0]!, Policies: null, Roles: null, AuthMethod: '', Hash: null }
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  apply({ type: 'ACLTokenSet', body: { Tokens: [token], ...options } })
  const events: StoredEvent[] = []
  const context = { date: () => 1, redact: makeSecrets().redact }
  store.onCommit((commit) => events.push(...store.read((txn) => eventsOf(commit, txn, context))))
  const Check = aCheck({ Node: 'n', CheckID: 'c', Status: 'critical', Output: `${token.AccessorID} ${token.SecretID}` })
  apply({ type: 'Register', body: { ...aRegistration({ Node: 'n' }), Check } })
  assert.equal(events.at(-1)?.Output, `${token.AccessorID} hidden`)
})

test("a filter sees a node's failure under the ID of each instance that the token may read", () => {
  const ofNode = seen(['node N1', 'service web'], { ServiceName: 'web' }).filter(({ ServiceID }) => ServiceID === '')
  const idsOf = (event: StoredEvent) => (filterRows(event) as StoredEvent[]).flatMap((row) => row.ServiceID || [])
  assert.deepEqual(
    ofNode.map((event) => `${event.Type} ${idsOf(event)}`),
    ['health web', 'node-deregistered '],
  )
})

test("a token's description is shown only to a reader of ACLs", () => {
  const event = { ...recorded()[0]!, TokenDescription: 'the shop' }
  const shown = (acl: boolean) =>
    eventSelector(ANY, { all: false, allowed: (resource) => acl || resource !== 'acl' })(event)?.TokenDescription
  assert.deepEqual([shown(true), shown(false)], ['the shop', ''])
})
