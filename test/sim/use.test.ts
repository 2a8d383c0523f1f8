/** The record of use on whole agents in virtual time: what it sees, who may read it, and what it survives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AclToken, CallerUse, CallerUses, UnseenTokens } from '../../src/api/index.ts'
import { ANONYMOUS_TOKEN_ID } from '../../src/model/acl/acl.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const MADE_UP = '99999999-9999-4999-8999-999999999999'
const DISCOVERS = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }'
/** An agent's report, and its way to the other servers. */
const SPREAD_MS = 41_000

class Site extends Datacenter {
  #policies = 0

  constructor(size = 1) {
    super(size, {
      shared: { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT, agent: ROOT } } },
    })
  }

  async token(rules = '', more: object = {}): Promise<AclToken> {
    const Name = `p${this.#policies++}`
    const { ID } = await this.json<{ ID: string }>('PUT /v1/acl/policy', { Name, Rules: rules })
    return this.json<AclToken>('PUT /v1/acl/token', { Description: `of ${Name}`, Policies: [{ ID }], ...more })
  }

  async as({ SecretID }: AclToken, request: string, content: object | string = '', at = this.client): Promise<string> {
    return this.send(request, content, { at, token: SecretID })
  }

  async read<T>(path: string, { at = this.client, token = ROOT } = {}): Promise<T> {
    // An agent reports ahead of its interval only so often.
    await this.sleep(5000)
    const response = await this.send(`GET /v1/${path}`, '', { at, token })
    assert.match(response, /^200 /)
    return JSON.parse(response.slice(4))
  }

  callers(query: string, options?: { at?: Machine; token?: string }): Promise<CallerUses> {
    return this.read(`callers?${query}`, options)
  }

  async notSeen(duration: string, options?: { at?: Machine; token?: string }): Promise<string[]> {
    const { Tokens } = await this.read<UnseenTokens>(`acl/tokens/not-seen?for=${duration}`, options)
    return Tokens.map(({ AccessorID }) => AccessorID).sort()
  }
}

const brief = ({ Callers }: CallerUses, ...fields: (keyof CallerUse)[]) =>
  Callers.map((use) => fields.map((field) => use[field]).join(' ')).sort()

test("a service's callers include DNS, a client agent's cache and open watches, each once", () =>
  runIn(new Site(), async (site) => {
    const [dns, cached, watcher, denied] = [
      ...(await Promise.all([0, 1, 2].map(() => site.token(DISCOVERS)))),
      await site.token(),
    ] as [AclToken, AclToken, AclToken, AclToken]
    await site.send('PUT /v1/agent/service/register', { Name: 'web' })
    await site.send('PUT /v1/agent/token/dns', { Token: dns.SecretID })
    await site.sleep(SPREAD_MS)
    const before = await site.callers('service=web')
    assert.deepEqual([before.Callers, before.Gaps], [[], []])

    assert.equal(await site.lookUp('WEB.service.consul'), 1)
    await site.as(cached, 'GET /v1/health/service/web?cached')
    assert.equal(await site.as(denied, 'GET /v1/health/service/web'), '200 []')
    await site.as(cached, 'GET /v1/health/service/other')
    void site.as(watcher, 'GET /v1/health/service/web?index=999999&wait=10m')
    await site.sleep(120_000)
    await site.as(cached, 'GET /v1/health/service/web?cached')
    const uses = await site.callers('service=Web')
    assert.deepEqual(
      brief(uses, 'Description', 'Via', 'Node'),
      [
        `${dns.Description} dns client`,
        `${cached.Description} http client`,
        `${watcher.Description} http client`,
      ].sort(),
    )
    const spanOf = ({ AccessorID }: AclToken) => {
      const { FirstTime, LastTime } = uses.Callers.find(({ Accessor }) => Accessor === AccessorID)!
      return Date.parse(LastTime) - Date.parse(FirstTime)
    }
    assert.equal(spanOf(dns), 0)
    assert.ok(spanOf(cached) >= 120_000, 'the hit in the cache counts')
    assert.ok(spanOf(watcher) >= 100_000, 'a watch is in use while it is open')
  }))

test('the readers of keys are current or outdated, by what they last got', () =>
  runIn(new Site(), async (site) => {
    const reads = 'key_prefix "" { policy = "read" }'
    const [one, tree, txn] = [await site.token(reads), await site.token(reads), await site.token(reads)]
    for (const key of ['pay/db', 'pay/fee', 'payroll/x']) await site.send(`PUT /v1/kv/${key}`, '1')
    const states = async (key: string) => brief(await site.callers(`key=${key}`), 'Description', 'Name', 'State')
    await site.as(one, 'GET /v1/kv/pay/db')
    await site.as(one, 'GET /v1/kv/payroll/x')
    await site.as(tree, 'GET /v1/kv/pay/?recurse')
    await site.as(txn, 'PUT /v1/txn', [{ KV: { Verb: 'get', Key: 'pay/fee' } }])
    assert.deepEqual(await states('pay/'), ['of p0 pay/db current', 'of p1 pay/ current', 'of p2 pay/fee current'])
    await site.send('PUT /v1/kv/pay/fee', '2')
    assert.deepEqual(await states('pay/'), ['of p0 pay/db current', 'of p1 pay/ outdated', 'of p2 pay/fee outdated'])
    assert.deepEqual(await states('pay/db'), ['of p0 pay/db current', 'of p1 pay/ current'])
    await site.as(tree, 'GET /v1/kv/pay/?recurse')
    assert.deepEqual(await states('pay/fee'), ['of p1 pay/ current', 'of p2 pay/fee outdated'])
    await site.send('DELETE /v1/kv/pay/db')
    assert.deepEqual(await states('pay/db'), ['of p0 pay/db outdated', 'of p1 pay/ outdated'])
    await site.as(one, 'GET /v1/kv/pay/db')
    await site.as(tree, 'GET /v1/kv/pay/?recurse')
    assert.deepEqual(await states('pay/db'), ['of p0 pay/db current', 'of p1 pay/ current'])
  }))

test('reading needs write, or the right to read the token, and shows nothing that the reader may not read', () =>
  runIn(new Site(), async (site) => {
    const app = await site.token(`${DISCOVERS}\nkey_prefix "" { policy = "read" }`)
    const owner = await site.token('service "web" { policy = "write" }\nkey_prefix "pay/" { policy = "write" }')
    const auditor = await site.token('acl = "read"\nservice "web" { policy = "read" }')
    for (const path of [
      'health/service/web',
      'health/service/hidden',
      'kv/pa?recurse',
      `kv/x/${app.SecretID}`,
      `kv/y/${ROOT}`,
    ])
      await site.as(app, `GET /v1/${path}`)
    await site.send('PUT /v1/agent/token/default', { Token: app.SecretID })

    for (const query of ['service=web', 'key=pay/', 'key=pay/db', `accessor=${app.AccessorID}`, `accessor=${MADE_UP}`])
      for (const token of [app.SecretID, '', 'anonymous', MADE_UP])
        assert.match(await site.send(`GET /v1/callers?${query}`, '', { token }), /^403 /, `${query} ${token}`)
    for (const query of ['service=hidden', 'key=', 'key=pay', `accessor=${owner.AccessorID}`])
      assert.match(await site.as(owner, `GET /v1/callers?${query}`), /^403 /, query)
    for (const query of ['', 'service=', 'service=a&key=b', 'accessor=x'])
      assert.match(await site.send(`GET /v1/callers?${query}`), /^400 /, query)

    const ofOwner = { token: owner.SecretID }
    const [use] = (await site.callers('service=web', ofOwner)).Callers
    assert.deepEqual([use?.Accessor, use?.Description, use?.Node], [app.AccessorID, '', '(hidden)'])
    assert.deepEqual(brief(await site.callers('key=pay/', ofOwner), 'Kind', 'Name'), ['prefix (hidden)'])
    const ofToken = await site.callers(`accessor=${app.AccessorID}`, { token: auditor.SecretID })
    assert.deepEqual([...new Set(brief(ofToken, 'Name'))], ['', '(hidden)', 'default', 'web'])
    const { ID: Session } = await site.json<{ ID: string }>('PUT /v1/session/create', {})
    await site.json('POST /v1/query', { Session, Token: owner.SecretID, Service: { Service: 'web' } })
    const idsOfQueries = async (token: string) =>
      (await site.callers(`accessor=${owner.AccessorID}`, { token })).Callers.flatMap((each) =>
        each.Kind === 'query' ? each.ID.length : [],
      )
    assert.deepEqual(
      [await idsOfQueries(auditor.SecretID), await idsOfQueries(ROOT)],
      [[0], [36]],
      'the ID is a secret',
    )
    const all = JSON.stringify(await site.callers(`accessor=${app.AccessorID}`))
    assert.ok(all.includes('"x/') && all.includes('"y/') && !all.includes(app.SecretID) && !all.includes(ROOT), all)
    assert.match(await site.as(owner, 'GET /v1/acl/tokens/not-seen?for=1s'), /^403 /)

    const report = { Node: 'client', Uses: [], IsFirst: true, HasDropped: false }
    const [server] = site.servers
    await assert.rejects(server!.call('Callers.Report', { ...report, Token: app.SecretID }), /node:write/)
    await assert.rejects(server!.call('Callers.Report', { ...report, Node: 'none', Token: ROOT }), /only a member/)
  }))

test('a token is not seen unless it is sent, or stored in an agent, a registration or a query', () =>
  runIn(new Site(), async (site) => {
    const writes = 'service_prefix "" { policy = "write" }'
    const [idle, earlier, refused, own, registers, inQuery] = (await Promise.all(
      [0, 1, 2, 3, 4, 5].map(() => site.token(writes)),
    )) as [AclToken, AclToken, AclToken, AclToken, AclToken, AclToken]
    await site.as(earlier, 'GET /v1/agent/services')
    await site.send('PUT /v1/agent/token/replication', { Token: own.SecretID })
    await site.as(registers, 'PUT /v1/agent/service/register', { Name: 'web', ID: 'web-1' })
    await site.send('POST /v1/query', { Name: 'near', Token: inQuery.SecretID, Service: { Service: 'web' } })
    assert.deepEqual(await site.notSeen('2m'), [], 'the record is too short')
    await site.sleep(180_000)
    const young = await site.token()
    assert.match(await site.as(refused, 'PUT /v1/kv/a'), /^403 /)
    const unseen = await site.notSeen('2m')
    assert.deepEqual(unseen, [idle.AccessorID, earlier.AccessorID].sort())
    assert.ok(!unseen.includes(young.AccessorID) && !unseen.includes(ANONYMOUS_TOKEN_ID))

    const stored = async ({ AccessorID }: AclToken) =>
      brief(await site.callers(`accessor=${AccessorID}`), 'Via', 'Kind', 'Name', 'State').filter((each) =>
        /^stored/.test(each),
      )
    assert.deepEqual(await stored(own), ['stored agent-token replication held'])
    assert.deepEqual(await stored(inQuery), ['stored query near held'])
    assert.deepEqual(await stored(registers), ['stored instance web held'])
    await site.send('PUT /v1/agent/service/deregister/web-1')
    assert.deepEqual(await stored(registers), ['stored instance web released'])
  }))

test('an agent that cannot report is named, and the servers record its calls', () =>
  runIn(new Site(), async (site) => {
    const app = await site.token('key_prefix "" { policy = "read" }')
    await site.send('PUT /v1/agent/token/agent', { Token: app.SecretID })
    await site.sleep(220_000)
    await site.as(app, 'GET /v1/kv/a')
    const at = site.servers[0]!
    const uses = await site.callers('key=a', { at })
    assert.deepEqual(brief(uses, 'Via', 'Address', 'Node'), [`rpc ${site.client.ip} s1`])
    assert.deepEqual(
      uses.Gaps.map(({ Kind, Nodes }) => [Kind, Nodes]),
      [['silent-agents', ['client']]],
    )
    await site.send('PUT /v1/agent/token/agent', { Token: ROOT })
    const later = await site.callers('key=a')
    assert.deepEqual([brief(later, 'Via'), later.Gaps], [['http', 'rpc'], []], 'it has kept what it could not report')
  }))

test('an agent that has left without reporting is still named', () =>
  runIn(new Site(), async (site) => {
    const app = await site.token('key_prefix "" { policy = "read" }')
    const at = site.servers[0]!
    const [mute, brief] = [site.add('mute', {}), site.add('brief', {})]
    await Promise.all([mute.start(), brief.start()])
    const setToken = () => site.send('PUT /v1/agent/token/agent', { Token: app.SecretID }, { at: mute })
    await site.until('a token without node:write', async () => (await setToken()).startsWith('200'))
    for (const client of [mute, brief]) {
      await site.until('a read', async () => (await site.as(app, 'GET /v1/kv/a', '', client)).startsWith('404'))
      await site.send('PUT /v1/agent/leave', '', { at: client })
    }
    await site.sleep(200_000)
    const { Callers, Gaps } = await site.callers('key=a', { at })
    assert.deepEqual(
      Callers.map(({ Node }) => Node),
      ['brief'],
    )
    assert.deepEqual(
      Gaps.map(({ Kind, Nodes }) => [Kind, Nodes]),
      [['silent-agents', ['mute']]],
    )
  }))

test('an agent reports again what a server had when it crashed', () =>
  runIn(new Site(), async (site) => {
    const app = await site.token('key_prefix "" { policy = "read" }')
    await site.as(app, 'GET /v1/kv/a')
    assert.equal((await site.callers('key=a')).Callers.length, 1)
    site.servers[0]!.crash()
    await site.servers[0]!.start()
    await site.writable()
    await site.sleep(SPREAD_MS)
    assert.equal((await site.callers('key=a')).Callers.length, 1)
  }))

test("lookups of a virtual IP and of an agent's own instances count", () =>
  runIn(new Site(), async (site) => {
    for (const Name of ['named', 'one']) await site.send('PUT /v1/agent/service/register', { Name, ID: `${Name}-1` })
    await site.send('PUT /v1/agent/token/dns', { Token: ROOT })
    await site.send('GET /v1/agent/health/service/name/named')
    await site.send('GET /v1/agent/health/service/id/one-1')
    await site.lookUp('meshed.virtual.consul')
    for (const [name, via] of Object.entries({ named: 'http', one: 'http', meshed: 'dns' }))
      assert.deepEqual(brief(await site.callers(`service=${name}`), 'Via'), [via], name)
  }))

test('the record takes no log entry, and survives elections, crashes and the replacement of every server', () =>
  runIn(new Site(3), async (site) => {
    const app = await site.token('key_prefix "" { policy = "read" }')
    await site.sleep(SPREAD_MS)
    const leader = await site.leader()
    const indexOf = async () => {
      const self = await site.send('GET /v1/agent/self', '', { at: leader })
      return Number(/"last_log_index":"(\d+)"/.exec(self)![1])
    }
    const start = await indexOf()
    for (let i = 0; i < 200; i++) await site.as(app, `GET /v1/kv/k/${i}`)
    const expected = await site.callers('key=k/')
    assert.equal(expected.Callers.length, 200)
    assert.ok((await indexOf()) - start < 5, 'only coordinates are written')
    const assertKept = async (at: Machine) => {
      const { Callers, Since } = await site.callers('key=k/', { at })
      assert.deepEqual(
        [brief({ ...expected, Callers }, 'Name', 'LastTime').join(), Since],
        [brief(expected, 'Name', 'LastTime').join(), since],
      )
    }
    await site.sleep(SPREAD_MS)
    const { Since: since } = await site.callers('key=k/')
    for (const at of site.servers) await assertKept(at)

    for (const From of ['s2', 'client']) {
      const page = { From, Secret: MADE_UP, Epoch: '', Rows: [], Notes: [] }
      await assert.rejects(site.servers[0]!.call('Callers.Merge', page), /only the servers/)
    }

    leader.crash()
    await site.writable()
    await assertKept(site.client)
    await leader.start()
    await site.sleep(90_000)
    for (const server of site.servers) server.powerOff()
    await Promise.all(site.servers.map((server) => server.start()))
    await site.writable()
    for (const at of site.servers) await assertKept(at)

    const fresh = ['n1', 'n2', 'n3', 'n4'].map((name) => site.add(name, { server: true }))
    for (const server of fresh) await server.start()
    await site.sleep(SPREAD_MS)
    for (const server of site.servers) server.powerOff()
    await site.writable()
    await assertKept(fresh[0]!)
  }))

test('an agent reports before it stops, and carries its uses through a restart in place', () =>
  runIn(new Site(), async (site) => {
    const app = await site.token('key_prefix "" { policy = "read" }')
    const at = site.servers[0]!
    await site.as(app, 'GET /v1/kv/restart')
    await site.client.handOver()
    await site.writable()
    await site.as(app, 'GET /v1/kv/stop')
    await site.client.stop()
    await site.as(app, 'GET /v1/kv/server', '', at)
    await at.stop()
    await at.start()
    await site.until('a leader', async () => (await site.send('PUT /v1/kv/w', '', { at })) === '200 true')
    assert.deepEqual(brief(await site.callers('key=', { at }), 'Name'), ['restart', 'server', 'stop'])
  }))

test('a global token is a candidate only when every datacenter has reported', () => {
  const site = new Site()
  const tokens = { agent: ROOT, replication: ROOT }
  const far = site.add('far', {
    server: true,
    bootstrap_expect: 1,
    datacenter: 'dc2',
    primary_datacenter: 'dc1',
    retry_join: [],
    retry_join_wan: ['192.0.2.1'],
    retry_interval_wan: '1s',
    acl: { enabled: true, default_policy: 'deny', tokens },
  })
  return runIn(site, async () => {
    const [idle, usedFar, local] = [
      await site.token(),
      await site.token(DISCOVERS),
      await site.token('', { Local: true }),
    ]
    await site.sleep(180_000)
    assert.equal(await site.as(usedFar, 'GET /v1/health/service/web', '', far), '200 []')
    assert.equal(await site.as(usedFar, 'GET /v1/health/service/api?dc=dc1', '', far), '200 []')
    await site.sleep(SPREAD_MS)
    assert.deepEqual(await site.notSeen('2m'), [idle.AccessorID, local.AccessorID].sort())
    const uses = brief(await site.callers(`accessor=${usedFar.AccessorID}`), 'Kind', 'Name', 'Via', 'Datacenter')
    assert.deepEqual(
      uses.filter((each) => each.startsWith('service')),
      ['service api rpc dc1', 'service web http dc2'],
    )
    assert.ok((await site.notSeen('2m', { at: far })).includes(idle.AccessorID))

    far.powerOff()
    const { Tokens, Undecided, Gaps } = await site.read<UnseenTokens>('acl/tokens/not-seen?for=2m')
    assert.deepEqual([Tokens.map(({ AccessorID }) => AccessorID), Undecided], [[local.AccessorID], 1])
    assert.deepEqual(
      Gaps.map(({ Kind, Datacenter }) => [Kind, Datacenter]),
      [['datacenter', 'dc2']],
    )
  })
})

test("a team's administrator gets only the team's tokens, and no node that the team may not read", () => {
  const site = new Site()
  return runIn(site, async () => {
    const issue = (Name: string) => site.json<AclToken>('PUT /v1/acl/token', { Roles: [{ Name }] })
    for (const Name of ['pay-app', 'shop-app']) await site.json('PUT /v1/acl/role', { Name })
    const [ours, theirs] = [await issue('pay-app'), await issue('shop-app')]
    const admin = await site.token('role_prefix "pay-" { policy = "write" }')
    await site.send('PUT /v1/agent/token/agent', { Token: admin.SecretID })
    await site.sleep(180_000)
    const [server] = site.servers
    const as = { at: server!, token: admin.SecretID }
    const { Tokens, Gaps } = await site.read<UnseenTokens>('acl/tokens/not-seen?for=2m', as)
    assert.deepEqual(
      Tokens.map(({ AccessorID }) => AccessorID),
      [ours.AccessorID],
    )
    assert.deepEqual(
      Gaps.map(({ Kind, Count, Nodes }) => [Kind, Count, Nodes]),
      [['silent-agents', 1, []]],
    )

    // As another datacenter asks.
    const ask = (...tokens: AclToken[]) => {
      const Accessors = tokens.map(({ AccessorID }) => AccessorID)
      return server!.call('Callers.NotSeen', { Token: admin.SecretID, Local: true, ForMs: 120_000, Accessors })
    }
    const both = await ask(ours, theirs)
    assert.deepEqual([both.Tokens.map(({ AccessorID }) => AccessorID), both.Undecided], [[ours.AccessorID], 1])
    await assert.rejects(ask(theirs), /acl:read/)
  })
})
