/** What an agent's report says of its tokens, and what it shows a caller with few permissions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { silentLog } from '../../../base/logging/log.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { WITHHELD } from '../../../model/acl/denials.ts'
import { decideAccess } from '../../acl/handlers.ts'
import { staticToken } from '../../acl/resolved-token.ts'
import { type ConfigurationDeps, configurationComparer } from './configuration.ts'
import { recentDenials } from './denials.ts'
import { type DiagnosticsDeps, sharedIdsOf } from './diagnostics.ts'
import type { LinksDeps } from './links.ts'
import { departedTester } from './members.ts'
import { examineTokens, type TokensDeps } from './tokens.ts'

const host = { now: () => 0, wake: () => () => {}, log: silentLog }
const services = () => ['web', 'db'].map((ID) => ({ service: { ID, Service: ID }, token: '' }))

/** A secondary's server, each of whose tokens has these rules. */
function examine(rules: string, viewer = allowAll) {
  const deps = {
    config: {
      acl: { enabled: true, tokenReplication: true },
      connect: { enabled: true },
      nodeName: 'n1',
      server: true,
      datacenter: 'dc2',
      primaryDatacenter: 'dc1',
    },
    host,
    tokens: { get: () => 'secret' },
    resolveToken: () => staticToken(tokenWith(rules)),
    caller: {
      call: async (method: string, { Requests = [] }) =>
        method === 'ACL.Authorize' ? decideAccess(tokenWith(rules), Requests) : { Token: { ExpirationTime: null } },
    },
    services,
  }
  return examineTokens(deps as unknown as TokensDeps, viewer)
}

test('each token lacks what its purpose needs and its rules do not grant', async () => {
  const findings = async (rules: string) => {
    const { Tokens, IsDefaultTokenPrivileged, DeniedServices } = await examine(rules)
    const lacks = Object.values(Tokens).flatMap(({ Lacks }) => Lacks)
    return [...lacks, ...DeniedServices.map(({ ID }) => ID), IsDefaultTokenPrivileged]
  }
  const permissions = ['node:write', 'service:read', 'node:read', 'acl:write', 'operator:write']
  assert.deepEqual(await findings(''), [...permissions, 'web', 'db', false])
  const everything = `acl = "write"\noperator = "write"\n${rule('node', '*', 'write')}${rule('service', '*', 'write')}`
  assert.deepEqual(await findings(everything), [true])
})

test('a denied service or a contested ID is shown only to a reader of the service', async () => {
  const viewer = tokenWith(rule('service', 'web', 'read'))
  const rivalryOf = (Service: string) => ({ isConfigured: false, instances: [{ Service }] })
  const { SharedIDs } = sharedIdsOf({ services, rivalryOf } as unknown as DiagnosticsDeps, viewer)
  for (const found of [(await examine('', viewer)).DeniedServices, SharedIDs!])
    assert.equal(found.map(({ ID }) => ID).join(), 'web')
})

test('a departed member that responds is shown only to a reader of its node', async () => {
  const members = ['n1', 'n2'].map((name) => ({ name, addr: '10.0.0.1', port: 1, status: 'failed', tags: {} }))
  const lan = { serf: { members: () => members, member: () => members[0] }, ping: async () => true }
  const found = await departedTester({ pools: { lan } } as unknown as LinksDeps)(tokenWith(rule('node', 'n2', 'read')))
  assert.equal(found.map(({ Node }) => Node).join(), 'n2')
})

test('an error that may quote a file is shown only to a token that may reload', async () => {
  const given = () => assert.fail('line 3: password')
  const deps = { config: { nodeName: 'n1' }, host, configFiles: { given } }
  const compare = configurationComparer(deps as unknown as ConfigurationDeps)
  assert.equal((await compare(tokenWith(rule('agent', 'n1', 'write'))))?.Error, 'line 3: password')
  assert.equal((await compare(tokenWith(rule('agent', 'n1', 'read'))))?.Error, 'only agent:write may see the reason')
})

test('the denial of a heartbeat names its check only to a reader of that check', async () => {
  const row = { accessor: 'other', description: '', address: '', needs: [], checkId: 'alive', firstAt: 0, lastAt: 0 }
  const denialsDeps = {
    config: { nodeName: 'n1' },
    host: { ...host, date: () => 0 },
    denials: { record: { list: () => [row] } },
    local: { checks: () => [{ check: { CheckID: 'alive', ServiceName: 'web' } }] },
  }
  const shown = async (name: string) =>
    (await recentDenials({ denialsDeps } as never, tokenWith(rule('service', name, 'read'))))[0]!.CheckID
  assert.deepEqual([await shown('web'), await shown('db')], ['alive', ''])
})

test('a denial names a key to a writer of ACLs, but not to their reader', async () => {
  const needs = [{ resource: 'key', access: 'write', name: 'payroll', hasRule: false }]
  const row = { accessor: 'other', description: '', address: '', needs, checkId: '', firstAt: 0, lastAt: 0 }
  const denialsDeps = {
    config: { nodeName: 'n1' },
    host: { ...host, date: () => 0 },
    denials: { record: { list: () => [row] } },
    local: { checks: () => [] },
  }
  const shown = async (policy: string) =>
    JSON.stringify(await recentDenials({ denialsDeps } as never, tokenWith(`acl = "${policy}"`)))
  assert.match(await shown('write'), /payroll/)
  assert.doesNotMatch(await shown('read'), /payroll/)
})

test("a token sees itself as the caller of its own denials, but not another's", async () => {
  const fields = { description: '', address: '', needs: [], checkId: '', firstAt: 0, lastAt: 0 }
  const list = () => ['own', 'other'].map((accessor) => ({ ...fields, accessor }))
  const denialsDeps = {
    config: {},
    host: { ...host, date: () => 0 },
    denials: { record: { list } },
    local: { checks: () => [] },
  }
  const denials = await recentDenials({ denialsDeps } as never, tokenWith('', 'own'))
  assert.deepEqual(
    denials.map(({ Accessor }) => Accessor),
    ['own', WITHHELD],
  )
})
