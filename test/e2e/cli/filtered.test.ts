/** Under default deny, a command whose result ACLs have shortened says so, and fails if nothing is left. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { run } from '../../../src/cli/canned.suite.ts'
import { type KvCluster, startKvCluster } from '../../support/kv-cluster.ts'
import { MANAGEMENT } from '../../support/secured.ts'

suite('results that ACLs have filtered', { timeout: 300_000 }, () => {
  let cluster: KvCluster
  let narrow: string
  let session: string
  const cli = (line: string, token?: string) =>
    run(line.split(' '), { env: { CONSUL_HTTP_ADDR: cluster.address, CONSUL_HTTP_TOKEN: token } })

  before(async () => {
    cluster = await startKvCluster({ workers: 0 })
    await cluster.fill(['app/open', 'app/secret'])
    await cluster.consul.agent.registerService({ Name: 'web' })
    await cluster.consul.config.set({ Kind: 'service-defaults', Name: 'web' })
    assert.equal((await cli('intention create a web', MANAGEMENT)).code, 0)
    await cluster.server.until('the catalog has both nodes and the service', async () => {
      const { catalog } = cluster.consul
      return (await catalog.nodes()).value.length === 2 && 'web' in (await catalog.services()).value
    })
    session = await cluster.consul.session.create({ NodeChecks: [] })
    await cluster.consul.kv.put('app/secret', 'v', { acquire: session })
    narrow = (await cluster.token('key "app/open" { policy = "read" } service "own" { policy = "write" }')).token
  })
  after(() => cluster.stop())

  /** With the exit codes without a token, and with one that may read only `app/open`. */
  const LISTS: [line: string, anonymous: number, limited: number, rule: string][] = [
    ['kv export app/', 1, 0, 'key_prefix "app/"'],
    ['kv export app/s', 1, 1, 'key_prefix "app/s"'],
    ['kv export -page-size=1 app/', 1, 0, 'key_prefix "app/"'],
    ['kv get -recurse app/', 1, 0, 'key_prefix "app/"'],
    ['kv get -keys app/', 1, 0, 'key_prefix "app/"'],
    ['kv delete -recurse -dry-run app/', 1, 0, 'key_prefix "app/"'],
    ['watch -type=keyprefix -prefix=app/', 1, 0, 'key_prefix "app/"'],
    ['members', 2, 2, 'node_prefix ""'],
    ['catalog nodes', 1, 1, 'node_prefix ""'],
    ['catalog nodes -filter=Node==none', 1, 0, 'node_prefix ""'],
    ['catalog nodes -service=web', 1, 1, 'service "web"'],
    ['catalog services', 1, 1, 'service_prefix ""'],
    ['services list', 1, 1, 'service_prefix ""'],
    ['services list -local', 1, 1, 'service_prefix ""'],
    ['services list web', 1, 1, 'service "web"'],
    ['wait -service=web', 1, 1, 'service "web"'],
    ['session list', 1, 1, 'session_prefix ""'],
    ['config list -kind=service-defaults', 1, 1, 'service_prefix ""'],
    ['intention list', 2, 2, 'service_prefix ""'],
  ]
  for (const [line, anonymousCode, limitedCode, rule] of LISTS) {
    test(line, async () => {
      const [anonymous, limited, full] = [await cli(line), await cli(line, narrow), await cli(line, MANAGEMENT)]
      assert.deepEqual([anonymous.code, anonymous.out, limited.code], [anonymousCode, '', limitedCode])
      assert.match(anonymous.err, /: results may be missing.* no token was given\. Set CONSUL_HTTP_TOKEN/)
      assert.match(limited.err, /: ACLs removed some results\./)
      for (const { err } of [anonymous, limited]) assert.ok(err.includes(`${rule} { policy = "read" }`), err)
      assert.equal(full.code, 0)
      assert.doesNotMatch(full.err, /ACLs/)
    })
  }

  test('an empty list of drains or monitors, and an empty diff, are errors without a token', async () => {
    assert.equal((await cli('kv retention -age=1h app/', MANAGEMENT)).code, 0)
    const at = await cluster.consul.kv.position('app/')
    for (const line of ['drain list', 'catalog monitors -service=web', `kv diff -at=${at} -recurse app/`]) {
      const { code, err } = await cli(line)
      assert.match(err, /^Error: nothing is visible/, line)
      assert.deepEqual([code, (await cli(line, MANAGEMENT)).code], [1, 0], line)
    }
  })

  test('an empty result is a success if nothing is hidden from the token', async () => {
    assert.deepEqual(await cli('kv export none/', narrow), { code: 0, out: '[]\n', err: '' })
  })

  test('instances that are hidden by their nodes, and locks by their keys, are reported', async () => {
    const { token } = await cluster.token('service "web" { policy = "read" } session_prefix "" { policy = "read" }')
    assert.match((await cli('services list web', token)).err, /ACLs removed some results.* node_prefix ""/)
    const { out, err } = await cli('session list', token)
    assert.ok(out.includes(session) && !out.includes('app/secret'), out)
    assert.match(err, /ACLs removed some results.* key_prefix ""/)
  })

  test('the local instances of one service come with a warning about their node, but not about other services', async (t) => {
    const { agent } = cluster.consul
    await agent.registerService({ Name: 'other', Check: { TTL: '1h' } })
    t.after(() => agent.deregisterService('other'))
    const rule = 'service "web" { policy = "read" }'
    const sufficient = await cluster.token(`${rule} node_prefix "" { policy = "read" }`)
    const { code, out, err } = await cli('services list -local web', sufficient.token)
    assert.equal(code, 0)
    assert.match(out, /^web .* passing /m)
    assert.doesNotMatch(err, /ACLs/)

    await agent.registerCheck({ Name: 'disk', TTL: '1h' })
    t.after(() => agent.deregisterCheck('disk'))
    const blind = await cli('services list -local web', (await cluster.token(rule)).token)
    assert.match(blind.err, /ACLs removed some results\. To see all, the token needs node_prefix "" \{[^}]*\}\.$/m)
  })

  test('a missing permission is an error, and waiting for the leader needs none', async () => {
    for (const [line, permission] of [
      ['wait -key=app/secret', 'key:read'],
      [`session destroy ${session}`, 'session:write'],
    ] as const) {
      const { code, err } = await cli(line, narrow)
      assert.equal(code, 1)
      assert.ok(err.includes(`lacks permission '${permission}'`), err)
    }
    const { code, err } = await cli('wait')
    assert.deepEqual({ code, err }, { code: 0, err: '' })
  })

  test('wait ends if the token can read no node, but not if the nodes that it may read lack the service', async () => {
    const blind = await cluster.token('service "web" { policy = "read" }')
    const { code, err } = await cli('wait -service=web -timeout=1m', blind.token)
    assert.equal(code, 1)
    assert.match(err, /^Error waiting .*Permission denied: the token needs node_prefix ""/m)
    const [server] = (await cluster.consul.catalog.service('consul')).value
    const partial = await cluster.token(`service "web" { policy = "read" } node "${server!.Node}" { policy = "read" }`)
    assert.match((await cli('wait -service=web -timeout=500ms', partial.token)).err, /^Timed out after/m)
  })

  test('the anonymous token counts as none', async () => {
    assert.match((await cli('services list', 'anonymous')).err, /no token was given/)
  })

  test('a successful write is silent about its lookups', async () => {
    assert.equal((await cli('services register -name=own', narrow)).err, '')
    assert.equal((await cli('services deregister -id=own', narrow)).err, '')
  })

  test("an empty result is silent if the agent's default token may read everything", async () => {
    await cluster.consul.agent.setToken('default', MANAGEMENT)
    assert.deepEqual(await cli('kv export none/'), { code: 0, out: '[]\n', err: '' })
  })
})
