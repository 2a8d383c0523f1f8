import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cannedAgent, run } from './canned.suite.ts'

const NAME = 'a\nb\x1b[2J'
const SHOWN = String.raw`a\nb\u001b[2J`
const PAIRS = [{ Key: NAME, Value: btoa('1\n2\x1b'), Flags: 0, CreateIndex: 1, ModifyIndex: 1, LockIndex: 0 }]
const { env } = await cannedAgent({
  'GET /v1/catalog/services': { body: { [NAME]: [NAME] } },
  'GET /v1/kv/?keys=&separator=%2F': { body: [NAME] },
  'GET /v1/kv/?recurse=': { body: PAIRS },
  'GET /v1/kv/a': { body: PAIRS },
})

for (const [command, piped, onTerminal] of [
  ['catalog services', `${NAME}\n`, `${SHOWN}\n`],
  ['catalog services -tags', `${NAME}      ${NAME}\n`, `${SHOWN}      ${SHOWN}\n`],
  ['kv get -keys', `${NAME}\n`, `${SHOWN}\n`],
  ['kv get -recurse', `${NAME}:1\n2\x1b\n`, `${SHOWN}:1\n2\\u001b\n`],
  ['kv get a', '1\n2\x1b\n', '1\n2\\u001b\n'],
] as const) {
  test(`${command}: only output to a terminal is escaped`, async () => {
    assert.deepEqual(await run(command.split(' '), { env }), { code: 0, out: piped, err: '' })
    assert.equal((await run(command.split(' '), { env, isTerminal: true })).out, onTerminal)
  })
}

const TIME = '2026-01-02T03:04:05Z'
const ID = '11111111-1111-1111-1111-111111111111'
const RULES = 'acl = "read"\nmesh = "read"'
const LINKS = [{ ID, Name: NAME }]
const POLICY = { ID, Name: NAME, Description: NAME, Rules: RULES, Datacenters: [NAME] }
const ROLE = {
  ID,
  Name: NAME,
  Description: NAME,
  Policies: LINKS,
  NodeIdentities: [{ NodeName: 'n', Datacenter: NAME }],
}
const TOKEN = { AccessorID: ID, Description: NAME, AuthMethod: NAME, CreateTime: TIME, Policies: LINKS, Roles: LINKS }
const METHOD = { Name: NAME, Type: 'jwt', DisplayName: NAME, Description: NAME, Config: {} }
const RULE = { ID, Description: NAME, Selector: NAME, BindName: NAME }
const PEERING = {
  Name: NAME,
  State: 'ACTIVE',
  Meta: { [NAME]: NAME },
  PeerServerName: NAME,
  PeerServerAddresses: [NAME],
  StreamStatus: { ExportedServices: [NAME] },
}
const objects = await cannedAgent({
  'GET /v1/acl/tokens': { body: [TOKEN] },
  [`GET /v1/acl/token/${ID}`]: { body: TOKEN },
  [`GET /v1/acl/token/${ID}?expanded=`]: {
    body: { ...TOKEN, ExpandedPolicies: [POLICY], ExpandedRoles: [ROLE], ResolvedByAgent: 'n' },
  },
  'GET /v1/acl/policies': { body: [POLICY] },
  [`GET /v1/acl/policy/${ID}`]: { body: POLICY },
  'GET /v1/acl/roles': { body: [ROLE] },
  [`GET /v1/acl/role/${ID}`]: { body: ROLE },
  'GET /v1/acl/auth-methods': { body: [METHOD] },
  'GET /v1/acl/auth-method/m': { body: METHOD },
  'GET /v1/acl/binding-rules': { body: [RULE] },
  [`GET /v1/acl/binding-rule/${ID}`]: { body: RULE },
  'GET /v1/config/service-defaults': { body: [{ Name: NAME }] },
  'GET /v1/connect/intentions/match?by=destination&name=db': {
    body: { db: [{ SourceName: NAME, DestinationName: 'db', Action: 'allow' }] },
  },
  'GET /v1/peerings': { body: [PEERING] },
  'GET /v1/peering/p': { body: PEERING },
  'GET /v1/agent/self': { body: { Config: { NodeName: 'n' } } },
  'GET /v1/agent/checks': {
    body: { c: { CheckID: '_service_maintenance:s', ServiceID: NAME, Notes: NAME, Output: '' } },
  },
  'GET /v1/operator/autopilot/state': { body: { Servers: { [ID]: { ID, Name: NAME } } } },
  'GET /v1/operator/keyring': { body: [{ Datacenter: 'dc1', Segment: '', Messages: { [NAME]: NAME }, Keys: {} }] },
})

for (const command of [
  'acl token list',
  `acl token read -accessor-id ${ID}`,
  `acl token read -expanded -accessor-id ${ID}`,
  'acl policy list',
  `acl policy read -id ${ID}`,
  'acl role list',
  `acl role read -id ${ID}`,
  'acl auth-method list',
  'acl auth-method read -name m',
  'acl binding-rule list',
  `acl binding-rule read -id ${ID}`,
  'peering list',
  'peering read -name p',
  'peering exported-services -name p',
  'maint',
  'operator autopilot state',
  'keyring -list',
  'config list -kind service-defaults',
  'intention match db',
]) {
  test(`${command}: names and descriptions are escaped on a terminal, and nothing else changes`, async () => {
    const piped = await run(command.split(' '), { env: objects.env })
    const shown = await run(command.split(' '), { env: objects.env, isTerminal: true })
    const unpadded = (text: string) => text.replace(/ +/g, ' ')
    assert.ok(piped.out.includes(NAME), piped.err)
    assert.equal(unpadded(shown.out), unpadded(piped.out.replaceAll(NAME, SHOWN)))
  })
}
