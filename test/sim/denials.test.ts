/** The record of what ACLs have refused, on agents with least privileges, and what `consul doctor` makes of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AclDenial, AclDenials, AclToken } from '../../src/api/index.ts'
import { DOCTOR_USER_AGENT, UNKNOWN_ACCESSOR, WITHHELD } from '../../src/model/acl/denials.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { runDoctor } from './agents/doctor.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const MADE_UP = '99999999-9999-4999-8999-999999999999'
const READS_AGENTS = 'agent_prefix "" { policy = "read" }'

class Site extends Datacenter {
  #policies = 0

  constructor(size = 1, acl: object = {}) {
    const tokens = { initial_management: ROOT, agent: ROOT }
    const shared = { acl: { enabled: true, default_policy: 'deny', tokens, ...acl }, disable_remote_exec: false }
    super(size, { shared })
  }

  /** @returns the token, and a function that adds a rule to it */
  async token(rules = ''): Promise<AclToken & { grant(rule: string): Promise<void> }> {
    const Name = `p${this.#policies++}`
    const { ID } = await this.json<{ ID: string }>('PUT /v1/acl/policy', { Name, Rules: rules })
    const token = await this.json<AclToken>('PUT /v1/acl/token', { Description: `of ${Name}`, Policies: [{ ID }] })
    const grant = async (rule: string) => {
      await this.json(`PUT /v1/acl/policy/${ID}`, { Name, Rules: `${rules}\n${rule}` })
      await this.sleep(1000)
    }
    return { ...token, grant }
  }

  async report(query = '', { at = this.client, token = ROOT, scope = 'agent' } = {}): Promise<AclDenials> {
    // A client agent first looks up the refused token.
    await this.sleep(100)
    const response = await this.send(`GET /v1/${scope}/denials${query}`, '', { at, token })
    assert.match(response, /^200 /)
    return JSON.parse(response.slice(4))
  }

  async denialsOf({ AccessorID }: { AccessorID: string }, at = this.client): Promise<AclDenial[]> {
    return (await this.report(`?accessor=${AccessorID}`, { at })).Denials
  }

  async setToken(kind: string, { SecretID }: AclToken): Promise<void> {
    assert.equal(await this.send(`PUT /v1/agent/token/${kind}`, { Token: SecretID }), '200')
  }

  /** Without what is reported of every simulated cluster. */
  async doctor(token = ROOT, at: Machine = this.client) {
    const headers = { 'x-consul-token': token, 'user-agent': DOCTOR_USER_AGENT }
    const report = await runDoctor(
      async (method, path, body) => {
        const response = await at.request(path, { method, body, headers })
        return { status: response.status, body: await bodyOf(response) }
      },
      { now: () => this.world.now, sleep: (ms) => this.sleep(ms) },
    )
    const texts = (findings: typeof report.Findings) =>
      findings
        .filter(
          ({ Check, Summary }) =>
            !/insecure|server-count|backups/.test(Check) && !/resolves? no names|kv\/writable/.test(Summary),
        )
        .map(({ Check, Summary, Evidence, Remedy }) => `${Check}: ${Summary} ${Evidence.join(' ')} ${Remedy}`)
        .join('\n')
    return { findings: texts(report.Findings), advice: texts(report.Advice) }
  }
}

const intention = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'api', Action: 'allow' }] }

/** A request, its body, and the rule that allows it. */
const REQUESTS: [string, object | string, string][] = [
  ['GET /v1/acl/policies', '', 'acl = "read"'],
  ['GET /v1/agent/self', '', 'agent "NODE" { policy = "read" }'],
  ['PUT /v1/event/fire/deploy', '', 'event "deploy" { policy = "write" }'],
  ['PUT /v1/config', intention, 'service "web" { policy = "read", intentions = "write" }'],
  ['PUT /v1/kv/a%22$%7Bb', 'v', 'key "a\\"\\u0024{b" { policy = "write" }'],
  ['DELETE /v1/kv/old/?recurse', '', 'key_prefix "old/" { policy = "write" }'],
  ['PUT /v1/txn', [{ KV: { Verb: 'delete-tree', Key: 'old/' } }], 'key_prefix "old/" { policy = "write" }'],
  ['GET /v1/operator/keyring', '', 'keyring = "read"'],
  ['PUT /v1/config', { Kind: 'mesh' }, 'mesh = "write"'],
  ['PUT /v1/catalog/register', { Node: 'NODE-ext', Address: '10.0.0.1' }, 'node "NODE-ext" { policy = "write" }'],
  ['GET /v1/operator/raft/configuration', '', 'operator = "read"'],
  ['GET /v1/peerings', '', 'peering = "read"'],
  ['PUT /v1/agent/service/register', { Name: 'api' }, 'service "api" { policy = "write" }'],
  ['PUT /v1/session/create', {}, 'session "NODE" { policy = "write" }'],
  ['POST /v1/query', { Name: 'NODE', Service: { Service: 'web' } }, 'query "NODE" { policy = "write" }'],
  ['GET /v1/kv/app/?recurse', '', 'key_prefix "app/" { policy = "read" }'],
  ['PUT /v1/txn', [{ KV: { Verb: 'get', Key: 'writable' } }], 'key "writable" { policy = "read" }'],
  ['GET /v1/catalog/services', '', 'service_prefix "" { policy = "read" }'],
  ['GET /v1/agent/members', '', 'node_prefix "" { policy = "read" }'],
  ['GET /v1/internal/ui/nodes', '', 'node_prefix "" { policy = "read" }'],
  ['GET /v1/internal/ui/services', '', 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }'],
  ...['health/service/web', 'health/service/web?cached', 'catalog/service/web'].map(
    (path): [string, string, string] => [
      `GET /v1/${path}`,
      '',
      'service "web" { policy = "read" }\nnode_prefix "" { policy = "read" }',
    ],
  ),
]

test('the rule of each denial allows its request, at a client agent and at a server', () =>
  runIn(new Site(), async (site) => {
    for (let i = 0; i < 20; i++) await site.send(`PUT /v1/kv/app/hidden-${i}`, 'v')
    await site.send('PUT /v1/agent/service/register', { Name: 'web' })
    await site.sleep(5000)
    const isRefused = (response: string) => /^(40[349]|200 (\[\s*\]|\{\s*\}|\{"Results":(null|\[\]).*)$)/.test(response)
    for (const at of [site.client, site.servers[0]!]) {
      for (const [request, content, rule] of REQUESTS) {
        const token = await site.token(request.includes('query') ? 'service "web" { policy = "read" }' : '')
        const body = typeof content === 'string' ? content : JSON.stringify(content).replace('NODE', at.name)
        const send = () => site.send(request, body, { at, token: token.SecretID })
        const refusal = await send()
        assert.ok(isRefused(refusal), `${request}: ${refusal}`)
        await send()
        const rows = await site.denialsOf(token, at)
        const found = rows.map(({ Rule, Count, Description }) => [Rule, Count, Description])
        assert.deepEqual(found, [[rule.replace('NODE', at.name), 2, token.Description]], request)
        await token.grant(rows[0]!.Rule)
        const response = await send()
        assert.ok(response !== refusal && !/^40[39]/.test(response), `${request}: ${response}`)
        assert.equal((await site.denialsOf(token, at))[0]!.Count, 2, request)
      }
    }
    const { Denials } = await site.report('', { scope: 'acl' })
    assert.ok(
      Denials.some(({ Operation, Rule }) => Operation === 'RPC KVS.Apply' && Rule.startsWith('key_prefix "old/"')),
    )
    assert.ok(Denials.some(({ Operation, Kind }) => Operation === 'RPC KVS.List' && Kind === 'filtered'))
    assert.doesNotMatch(JSON.stringify(Denials), /hidden-/)
  }))

test("a rule that would be an exception from the token's deny is marked", () =>
  runIn(new Site(), async (site) => {
    const token = await site.token('key_prefix "s/" { policy = "deny" }')
    for (const key of ['s/a', 't/a']) await site.send(`PUT /v1/kv/${key}`, 'v', { token: token.SecretID })
    const marked = (await site.denialsOf(token)).filter(({ OverridesDeny }) => OverridesDeny)
    assert.deepEqual(
      marked.map(({ Rule }) => Rule),
      ['key "s/a" { policy = "write" }'],
    )
  }))

test("callers without a token do not own each other's rows, at their agent or at a server", () =>
  runIn(new Site(), async (site) => {
    const [shared, own] = [await site.token(READS_AGENTS), await site.token(READS_AGENTS)]
    const as = { token: shared.SecretID }
    await site.send('PUT /v1/kv/before-it-was-the-default', 'v', as)
    await site.setToken('default', shared)
    await site.send('PUT /v1/kv/tokenless', 'v', { token: '' })
    await site.send('PUT /v1/kv/own', 'v', { token: own.SecretID })
    const shown = async (token: string, scope = 'agent') => {
      const rows = (await site.report('', { token, scope })).Denials.filter(({ Origin }) => Origin === 'caller')
      assert.equal(rows.length, 3)
      return rows.flatMap(({ Address, Missing }) => [Address, Missing[0]!.Name]).filter((text) => text !== WITHHELD)
    }
    for (const token of ['', shared.SecretID])
      for (const scope of ['agent', 'acl']) assert.deepEqual(await shown(token, scope), [], scope)
    assert.deepEqual((await site.report(`?accessor=${shared.AccessorID}`, { token: '' })).Denials, [])
    assert.deepEqual((await shown(own.SecretID)).slice(1), ['own'])
  }))

test('the record holds no secret, withstands strangers, and shows a reader only what it may see', () =>
  runIn(new Site(3), async (site) => {
    const [app, unused, deleted] = [await site.token(), await site.token(), await site.token()]
    const server = await site.leader()
    await site.send(`DELETE /v1/acl/token/${deleted.AccessorID}`)
    await site.send('GET /v1/kv/plans', '', { token: app.SecretID })
    await site.send('GET /v1/kv/a', '', { token: deleted.SecretID })
    await site.send(`GET /v1/acl/token/${MADE_UP}`)
    const kinds = (await site.report()).Denials.map(({ Kind, Accessor }) => [Kind, Accessor])
    assert.deepEqual(kinds, [
      ['unknown-token', UNKNOWN_ACCESSOR],
      ['denied', app.AccessorID],
    ])

    for (const key of [`x/${app.SecretID}`, ROOT, `${'k'.repeat(240)}${app.SecretID}${'k'.repeat(5000)}`])
      await site.send(`GET /v1/kv/${key}`, '', { token: app.SecretID })
    await site.send(`GET /v1/kv/${unused.SecretID}`, '', { at: server, token: app.SecretID })
    for (let i = 0; i < 150; i++) {
      await site.send(`GET /v1/kv/${i}`, '', { token: '' })
      await site.send(`PUT /v1/agent/check/pass/${i}`, '', { token: `made-up-${i}` })
    }
    const rows = [...(await site.denialsOf(app)), ...(await site.denialsOf(app, server))]
    assert.deepEqual(new Set(rows.map(({ Rule }) => Rule)), new Set(['', 'key "plans" { policy = "read" }']))
    assert.ok(rows.every(({ Missing }) => Missing[0]!.Name.length < 300))
    const all = JSON.stringify([await site.report(), await site.report('', { scope: 'acl' })])
    for (const secret of [app.SecretID, unused.SecretID, deleted.SecretID, 'made-up'])
      assert.ok(!all.includes(secret.slice(0, 13)))
    assert.ok(!all.includes(ROOT))

    for (const scope of ['agent', 'acl'])
      assert.match(await site.send(`GET /v1/${scope}/denials`, '', { token: unused.SecretID }), /^403 .*agent:read/)
    const reader = await site.token(`agent "client" { policy = "read" } agent "${server.name}" { policy = "read" }`)
    const token = reader.SecretID
    const seen = await site.report('', { token })
    assert.doesNotMatch(JSON.stringify(seen), new RegExp(`plans|${app.AccessorID}|${app.Description}|\\d\\.\\d+\\.\\d`))
    assert.ok(seen.Denials.some(({ Accessor, Missing }) => Accessor === WITHHELD && Missing[0]?.Name === WITHHELD))
    assert.deepEqual((await site.report(`?accessor=${app.AccessorID}`, { token })).Denials, [])
    const { Agents } = await site.report('', { token, scope: 'acl' })
    assert.deepEqual(
      Agents.flatMap(({ Node, Error: reason }) => (reason === '' ? Node : [])),
      [server.name],
    )

    const down = site.servers.find((each) => each !== server)!
    down.powerOff()
    const partial = await site.report('', { at: server, scope: 'acl' })
    assert.deepEqual(
      partial.Agents.flatMap(({ Node, Error: reason }) => (reason === '' ? [] : Node)),
      [down.name],
    )
  }))

test('with ACLs that allow by default, only what a rule denies is recorded', () =>
  runIn(new Site(1, { default_policy: 'allow' }), async (site) => {
    await site.send('GET /v1/health/service/none', '', { token: '' })
    await site.lookUp('none.service.consul')
    const Agents = [{ Node: 'client', DefaultPolicy: 'allow', Omitted: 0, Error: '' }]
    assert.deepEqual(await site.report(), { Denials: [], Agents })
    const app = await site.token('key "a" { policy = "deny" }')
    await site.send('GET /v1/kv/a', '', { token: app.SecretID })
    assert.equal((await site.denialsOf(app))[0]?.IsOverridden, true)
  }))

test('doctor mentions refusals as advice, but not its own, nor empty answers that ACLs have no part in', () =>
  runIn(new Site(), async (site) => {
    await site.sleep(15_000)
    const weak = await site.token('agent_prefix "" { policy = "read" }')
    for (const token of ['', MADE_UP, weak.SecretID]) await site.doctor(token)
    const headers = { 'x-consul-token': ROOT, 'user-agent': DOCTOR_USER_AGENT }
    assert.equal((await site.client.request('/v1/catalog/nodes?dc=nowhere', { headers })).status, 500)
    for (const at of site.machines) assert.deepEqual(await site.doctor(ROOT, at), { findings: '', advice: '' })

    await site.send('PUT /v1/agent/service/register', { Name: 'web' })
    await site.sleep(5000)
    assert.equal(await site.lookUp('web.service.consul'), 0)
    assert.match((await site.report()).Denials[0]!.Rule, /^service "web" .*\nnode_prefix "" /)
    const dns = await site.token('service "consul" { policy = "read" } node_prefix "" { policy = "read" }')
    await site.setToken('dns', dns)
    for (const name of [
      'web.service',
      'web.service',
      'web.service',
      'web.service',
      'none.tag.consul.service',
      'none.node',
    ])
      await site.lookUp(`${name}.consul`)
    assert.deepEqual(
      (await site.denialsOf(dns)).map(({ Rule, Count }) => [Rule, Count]),
      [['service "web" { policy = "read" }', 4]],
    )
    await site.send('GET /v1/kv/a', '', { token: weak.SecretID })
    await site.send('PUT /v1/agent/service/register', { Name: 'db' }, { token: weak.SecretID })
    const { findings, advice } = await site.doctor()
    assert.equal(findings, '')
    assert.match(advice, /^dns-token: ACLs have recently emptied DNS answers .* service "web" \{/m)
    assert.match(advice, /^requests: ACLs have recently refused .* key "a" \{/m)
    for (const text of [advice, (await site.doctor(weak.SecretID)).advice])
      assert.match(text, /^requests: The registration of db was refused/m)
  }))

test('doctor blames ACLs for an expired TTL only while they refuse heartbeats that are in time', () =>
  runIn(new Site(), async (site) => {
    await site.send('PUT /v1/agent/service/register', { Name: 'web', Check: { TTL: '10s', Status: 'passing' } })
    const app = await site.token()
    async function beat(token: string): Promise<void> {
      for (let i = 0; i < 10; i++) {
        await site.sleep(3000)
        await site.send('PUT /v1/agent/check/pass/service:web', '', { token })
      }
    }
    await beat(app.SecretID)
    const { findings, advice } = await site.doctor()
    assert.match(
      findings,
      /^services: The TTL .* because ACLs refuse its heartbeats: .* service "web" \{ policy = "write" \}$/,
    )
    assert.doesNotMatch(advice, /^requests:/m)
    await beat(MADE_UP)
    assert.match((await site.doctor()).findings, /^services: .* refuse its heartbeats: the token was deleted/)
    await beat(ROOT)
    assert.equal((await site.doctor()).findings, '')
    await site.sleep(20_000)
    assert.match((await site.doctor()).findings, /^services: .* Whether that is the cause is not known/)
    await site.send('PUT /v1/agent/check/pass/service:web', '', { token: (await site.token()).SecretID })
    assert.match(
      (await site.doctor()).findings,
      /Whether that is the cause is not known/,
      "one refusal may be a stranger's",
    )
  }))

test("doctor explains a job of consul exec that the agent's token may not read, until it may", () =>
  runIn(new Site(), async (site) => {
    const agent = await site.token('node "client" { policy = "write" } service_prefix "" { policy = "read" }')
    await site.setToken('agent', agent)
    await site.sleep(15_000)
    await site.send('PUT /v1/event/fire/_rexec', { Prefix: '_rexec', Session: MADE_UP.replace('99', '11') })
    await site.until('the job is refused', async () => (await site.denialsOf(agent)).length > 0)
    const rule = 'key_prefix "_rexec/" { policy = "write" }'
    const { findings } = await site.doctor()
    assert.ok(findings.startsWith('exec: client cannot run the jobs') && findings.endsWith(rule), findings)
    assert.match((await site.doctor(ROOT, site.servers[0])).advice, /^exec: ACLs have recently refused agents/)
    await agent.grant(rule)
    assert.equal((await site.doctor()).findings, '')

    const powerless = await site.token()
    await site.setToken('agent', powerless)
    const ownCalls = async () => (await site.denialsOf(powerless)).filter(({ Origin }) => Origin === 'agent')
    await site.until('a coordinate is refused', async () => (await ownCalls()).length > 0)
    assert.equal((await ownCalls())[0]!.Rule, 'node "client" { policy = "write" }')
  }))
