/** `consul acl team create`, and what a team's tokens then do with the commands. token-reach.test.ts has the model. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { headKey } from '../../../src/model/kv/inventory.ts'
import { encodeInventory, NO_INVENTORY } from '../../../src/tools/apply/core/inventory.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

suite('teams', { timeout: 240_000 }, () => {
  const cluster = secured()
  let server: SecuredAgent
  const tokens: Record<string, string> = { operator: MANAGEMENT }
  let sets = 0

  async function as(who: string, code: number, ...args: string[]): Promise<string> {
    const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${server.ports.http}`, CONSUL_HTTP_TOKEN: tokens[who]! }
    const result = await runCommand(args, { env })
    assert.equal(result.code, code, result.stderr)
    return result.stdout + result.stderr
  }
  function set(name: string, files: Record<string, string>, settings = ''): string {
    const directory = join(cluster.folder, `set-${++sets}`)
    const manifest = `name = "${name === 'platform' ? name : `@${name}`}"\nkv_prefixes = ["${name === 'platform' ? 'pay' : name}/"]\n${settings}`
    for (const [path, text] of Object.entries({ 'apply.hcl': manifest, ...files })) {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), text)
    }
    return directory
  }
  const written = () =>
    Promise.all(['acl/policies', 'acl/roles', 'kv-retention'].map((path) => server.must('GET', `/v1/${path}`)))

  before(async () => {
    server = await cluster.start({ kind: 'ours', name: 'server', server: true })
    await cluster.until('ACLs', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
    await server.must('PUT', '/v1/kv-retention/?age=24h')
    await as('operator', 0, 'acl', 'team', 'create', '-history-bytes=1MiB', 'pay')
    await as('operator', 0, 'acl', 'team', 'create', '-discovery=false', 'shop')
    for (const Name of ['pay-admin', 'pay-app', 'shop-admin'])
      tokens[Name] = (await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Roles: [{ Name }] })).SecretID
  })
  after(() => cluster.stop())

  test('a bad name, an overlap or a missing permission changes nothing', async () => {
    await server.must('PUT', '/v1/acl/role', { Name: 'OPS-root', Policies: [{ Name: 'global-management' }] })
    const before = await written()
    const refused: [string, string[], RegExp][] = [
      ['operator', ['Pay'], /Invalid team name/],
      ['operator', ['proconsul'], /inventories/],
      ['operator', ['pay-eu'], /belong to the team "pay"/],
      ['operator', ['ops'], /could hand out the role "OPS-root"/],
      ['operator', ['-max-token-ttl=1h', 'pay'], /"pay-admin" exists with other rules/],
      ['pay-admin', ['new'], /needs acl:write and operator:write/],
    ]
    for (const [who, args, message] of refused)
      assert.match(await as(who, 1, 'acl', 'team', 'create', ...args), message)
    assert.deepEqual(await written(), before)
  })

  test('a second run finishes an interrupted one, and keeps the limit of the history', async () => {
    const { ID } = await server.must<{ ID: string }>('GET', '/v1/acl/role/name/pay-read')
    await server.must('DELETE', `/v1/acl/role/${ID}`)
    assert.match(await as('operator', 0, 'acl', 'team', 'create', 'pay'), /History of pay\/: up to 1(\.0)? MiB/)
    await server.must('GET', '/v1/acl/role/name/pay-read')
    const rules = await server.must<{ Prefix: string; Age: string }[]>('GET', '/v1/kv-retention')
    assert.equal(rules.find(({ Prefix }) => Prefix === 'pay/')?.Age, '24h0m0s')
  })

  test('a team has the history of its keys but not its limit, and takes locks', async () => {
    for (const value of ['first', 'second']) await server.must('PUT', '/v1/kv/pay/undone', value, tokens['pay-app'])
    assert.match(await as('pay-app', 0, 'kv', 'history', 'pay/undone'), /second.*first/s)
    assert.equal(
      (await server.request('PUT', '/v1/kv-retention/pay/?bytes=999', undefined, tokens['pay-admin'])).status,
      403,
    )
    assert.match(await as('pay-app', 0, 'lock', 'pay/job', 'echo locked'), /locked/)
  })

  test("a team applies keys, intentions and queries without seeing another's", async () => {
    const files = (team: string) => ({
      [`kv/${team}/${team}-name`]: 'value',
      'config/intentions.json': JSON.stringify({
        Kind: 'service-intentions',
        Name: team,
        Sources: [{ Name: 'a', Action: 'allow' }],
      }),
      'queries/db.json': JSON.stringify({ Name: `${team}-db`, Service: { Service: team } }),
    })
    await as('pay-admin', 0, 'apply', '-yes', set('pay', files('pay')))
    const own = set('shop', files('shop'))
    assert.match(await as('shop-admin', 0, 'apply', '-yes', own), /Applied 3 changes/)
    assert.doesNotMatch(await as('shop-admin', 0, 'diff', own), /pay/)
    const inventories = await server.must('GET', '/v1/kv/proconsul/?keys', undefined, tokens['shop-admin'])
    assert.doesNotMatch(JSON.stringify(inventories), /pay/)
    for (const [path, text] of Object.entries(files('pay')).slice(1))
      assert.match(await as('shop-admin', 1, 'diff', set('shop', { [path]: text })), /is not the team's/)
    assert.match(await as('shop-admin', 1, 'diff', set('pay', { 'kv/pay/a': '' })), /ACLs hide a part of .*sets\/@pay/)
  })

  test('what a hidden set keeps secret stays out of plans and exports, and a second owner is reported', async () => {
    const platform = set('platform', { 'kv/pay/db': 'hunter2' }, 'kv_secrets = ["pay/db"]')
    await as('operator', 0, 'apply', '-yes', platform)
    const exported = join(cluster.folder, 'exported')
    assert.match(await as('pay-admin', 1, 'export', '-kv=pay', exported), /cannot tell which keys are secret/)
    const adopted = await as('pay-admin', 0, 'apply', '-yes', '-adopt', set('pay', { 'kv/pay/db': 'other' }))
    assert.match(adopted, /another set may also own/)
    assert.doesNotMatch(adopted, /hunter2/)
    assert.match(await as('operator', 2, 'diff', platform), /the set "@pay" also owns 1 object/)
  })

  test("a team's inventory cannot turn an operator's run against others, or stop it", async () => {
    await server.must('PUT', '/v1/kv/shop/password', 'hunter3')
    const foreign = ['key:shop/password', 'config:service-intentions/shop', 'query:shop-db', 'role:shop-app']
    const forged = { ...NO_INVENTORY, prefixes: ['shop/', ''], members: new Set([...foreign, 'key:pay/undone']) }
    const { head, parts } = encodeInventory('@pay', forged, 'run')
    const put = (key: string, value: unknown) => server.must('PUT', `/v1/kv/${key}`, String(value), tokens['pay-admin'])
    for (const { key, value } of [...parts, { key: headKey('@pay'), value: head }]) await put(key, value)
    const plan = await as('operator', 2, 'diff', '-prune', set('pay', { 'kv/pay/new': '' }))
    assert.match(plan, /pay\/undone/)
    assert.doesNotMatch(plan, /shop|hunter3/)
    assert.match(await as('operator', 1, 'diff', set('pay', { 'policies/p.hcl': '# no rules' })), /is not the team's/)

    for (const name of ['@pay.broken', '@pay.!']) await put(headKey(name), 'oops')
    await as('operator', 2, 'diff', set('shop', { 'kv/shop/new': '' }))
  })
})
