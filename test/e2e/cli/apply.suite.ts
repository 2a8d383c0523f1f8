/** What `export`, `diff` and `apply` must do on a running agent, whether it is Proconsul or Consul. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { type Files, type Seen, startTestCluster, type TestCluster, type Verdict } from '../../support/apply/cluster.ts'
import { jwt } from '../../support/apply/random-state.ts'
import { selfSigned } from '../../support/certificates.ts'

let cluster: TestCluster

const manifest = (name: string, more = '') =>
  `name = "${name}"\nkv_prefixes = ["${name}/"]\nallow_empty = true\n${more}`
/** A directory whose set and key prefix have this name. */
const set = (name: string, files: Files = {}) => cluster.directory({ 'apply.hcl': manifest(name), ...files })
const valueAt = (key: string) => cluster.api('GET', `/v1/kv/${key}?raw`)
const entry = (Kind: string, Name: string, fields: object) => ({
  [`config/${Kind}/${Name}.json`]: JSON.stringify({ Kind, Name, ...fields }),
})

async function succeeds(...argv: string[]): Promise<string> {
  const { code, out, err } = await cluster.consul(...argv)
  assert.equal(code, 0, err)
  return `${out}\n${err}`
}

const apply = (...argv: string[]) => succeeds('apply', '-yes', ...argv)

async function fails(reason: RegExp, ...argv: string[]): Promise<string> {
  const { code, out, err } = await cluster.consul('apply', '-yes', ...argv)
  assert.match(err, reason)
  assert.equal(code, 1)
  return out
}

/** The command must fail before its first write. */
async function refuses(reason: RegExp, ...argv: string[]): Promise<void> {
  cluster.writes.length = 0
  await fails(reason, ...argv)
  assert.deepEqual(cluster.writes, [])
}

/** Decides about the first request that matches. */
function once(matches: (request: Seen) => boolean, decide: () => Verdict | Promise<Verdict>): void {
  cluster.judge = (request) => {
    if (!matches(request)) return 'pass'
    cluster.judge = () => 'pass'
    return decide()
  }
}

const changesKey = (key: string) => (request: Seen) => request.url === '/v1/txn' && request.body.includes(`"${key}"`)

async function tokenWith(Name: string, Rules: string): Promise<string> {
  await cluster.api('PUT', '/v1/acl/policy', { Name, Rules })
  return `-token=${(await cluster.api('PUT', '/v1/acl/token', { Policies: [{ Name }] })).SecretID}`
}

/** @param command the path of Consul; Proconsul by default */
export function applySuite(command?: string): void {
  before(async () => {
    cluster = await startTestCluster(command)
  })
  after(() => cluster?.stop())
  beforeEach(() => {
    cluster.judge = () => 'pass'
  })
  ownership()
  failures()
  permissions()
  definitions()
  if (command === undefined) extensions()
  else {
    test('a field of a later version is refused before the first write', async () => {
      const role = 'TemplatedPolicies = [{ TemplateName = "builtin/dns" }]'
      await refuses(/roles\/r.hcl:1: TemplatedPolicies needs Consul 1.17/, set('later', { 'roles/r.hcl': role }))
    })
    test('a declaration is refused before the first write', async () => {
      const files = { 'kv/sites/a': '1', 'failovers/web.hcl': 'Nearest = true' }
      await refuses(/failover web cannot be declared: the agent does not support/, set('sites', files))
    })
  }
}

function ownership(): void {
  test('diff exits with 2 until the set is applied, and only -prune deletes, and only what the set has applied', async () => {
    const directory = set('own', { 'kv/own/a': '1', 'kv/own/b': '2' })
    await cluster.api('PUT', '/v1/kv/own/theirs', 'x')
    const planned = await cluster.consul('diff', '-format=json', directory)
    assert.equal(planned.code, 2)
    const created = { Action: 'create', Kind: 'key', Name: 'own/a', File: 'kv/own/a', Diff: ['@@ -0,0 +1,1 @@', '+1'] }
    assert.deepEqual(JSON.parse(planned.out).Changes[0], created)
    assert.match((await cluster.consul('apply', '-format=json', directory)).err, /pass -yes/)
    await apply(directory)
    await succeeds('diff', directory)
    rmSync(join(directory, 'kv/own/b'))
    assert.equal((await cluster.consul('diff', directory)).code, 2)
    assert.match(await apply(directory), /stay unless you pass -prune:\n {2}key own\/b/)
    assert.equal(await valueAt('own/b'), '2')
    await apply('-prune', directory)
    assert.deepEqual(await cluster.api('GET', '/v1/kv/own/?keys'), ['own/a', 'own/theirs'])
    await refuses(/defines nothing/, '-prune', cluster.directory({ 'apply.hcl': 'name = "own"' }))
    await refuses(/has no apply.hcl/, '-prune', cluster.directory())
    await apply('-prune', cluster.directory({ 'apply.hcl': manifest('own').replace('own/', 'moved/') }))
    assert.deepEqual(await cluster.api('GET', '/v1/kv/own/?keys'), ['own/theirs'])
  })

  test("an existing object needs -adopt, and another set's must be forgotten there first", async () => {
    await cluster.api('PUT', '/v1/kv/first/k', 'old')
    const first = set('first', { 'kv/first/k': 'new' })
    await refuses(/kv\/first\/k: key first\/k exists and is not part of the set/, first)
    await apply('-adopt', first)
    const second = set('second', { 'apply.hcl': 'name = "second"\nkv_prefixes = ["first/"]', 'kv/first/k': 'newer' })
    await refuses(/belongs to the set "first"/, '-adopt', second)
    const copy = { 'apply.hcl': 'name = "copy"\nkv_prefixes = ["first/"]', 'kv/first/k': 'new' }
    assert.match(await apply(set('copy', copy)), /No changes/)
    await refuses(/the set "first" has 1 object.*right cluster/, set('copy', { ...copy, 'kv/first/more': '' }))
    await apply('-forget', set('first'))
    await apply('-adopt', second)
    assert.equal(await valueAt('first/k'), 'newer')
  })

  test('a locked key and a built-in policy are neither exported nor changed', async () => {
    const { ID } = await cluster.api('PUT', '/v1/session/create', { NodeChecks: [] })
    await cluster.api('PUT', `/v1/kv/locked/k?acquire=${ID}`, 'x')
    assert.match(await succeeds('export', '-kv=locked', cluster.directory()), /Exported 0 .*locked by a session/s)
    await refuses(/is locked by a session/, '-adopt', set('locked', { 'kv/locked/k': 'y' }))
    await refuses(/is built in/, '-adopt', set('locked', { 'policies/global-management.hcl': 'acl = "read"' }))
    await cluster.api('PUT', `/v1/session/destroy/${ID}`)
  })

  test('a secret key is neither shown nor exported, and its placeholder keeps its value', async () => {
    const marked = manifest('safe', 'kv_secrets = ["safe/pw"]')
    const shown = await apply(set('safe', { 'apply.hcl': marked, 'kv/safe/pw': 'hunter2' }))
    const exported = cluster.directory()
    await succeeds('export', '-kv=safe', '-name=safe', exported)
    assert.equal(readFileSync(join(exported, 'kv/safe/pw'), 'utf8'), '<hidden>')
    assert.match(await apply('-prune', exported), /No changes/)
    assert.match((await cluster.consul('export', exported)).err, /is not empty/)
    const full = cluster.directory()
    await succeeds('export', '-kv=safe', '-secrets', full)
    assert.equal(statSync(join(full, 'kv/safe/pw')).mode & 0o777, 0o600)
    assert.doesNotMatch(shown + (await apply('-prune', set('safe'))), /hunter2/)
    await refuses(/the cluster has no value to keep/, exported)
  })
}

function failures(): void {
  test('a key that changes after the plan stops its whole transaction', async () => {
    await apply(set('race', { 'kv/race/a': '1', 'kv/race/b': '1' }))
    once(changesKey('race/b'), () => cluster.api('PUT', '/v1/kv/race/b', 'theirs').then(() => 'pass'))
    await fails(/key race\/b has changed since the plan.*0 of 2/s, set('race', { 'kv/race/a': '2', 'kv/race/b': '2' }))
    assert.deepEqual([await valueAt('race/a'), await valueAt('race/b')], ['1', 'theirs'])
  })

  test('a policy that changes after the plan is not overwritten, and nothing else is written', async () => {
    await apply(set('acl-race', { 'policies/raced.hcl': 'acl = "read"' }))
    const { ID } = await cluster.api('GET', '/v1/acl/policy/name/raced')
    const meddle = () => cluster.api('PUT', `/v1/acl/policy/${ID}`, { Name: 'raced', Rules: 'mesh = "read"' })
    once(
      ({ isWrite }) => isWrite,
      () => meddle().then(() => 'pass'),
    )
    const next = set('acl-race', { 'policies/earlier.hcl': '# no rules', 'policies/raced.hcl': 'acl = "write"' })
    await fails(/policy raced has changed since the plan.*0 of 2/s, next)
    assert.equal((await cluster.api('GET', `/v1/acl/policy/${ID}`)).Rules, 'mesh = "read"')
  })

  test('of two applies at once, the earlier stops', async () => {
    once(changesKey('both/early'), () => apply(set('both', { 'kv/both/late': '' })).then(() => 'pass'))
    await fails(/another apply of the set "both" has begun/, set('both', { 'kv/both/early': '' }))
    assert.deepEqual(await cluster.api('GET', '/v1/kv/both/?keys'), ['both/late'])
  })

  test('an agent that hangs ends the run, which says what it wrote, and the next run finishes', async () => {
    const directory = set('hang', { 'policies/hang.hcl': '# no rules', 'kv/hang/k': 'v' })
    once(changesKey('hang/k'), () => 'drop')
    const report = JSON.parse(
      await fails(/Written: 1 of 2 changes.* may have been carried out/, '-format=json', directory),
    )
    assert.deepEqual(
      [report.Written, report.Uncertain],
      [[{ Kind: 'policy', Name: 'hang' }], [{ Kind: 'key', Name: 'hang/k' }]],
    )
    cluster.judge = () => 'hang'
    await fails(/did not respond within 50ms/, '-timeout=50ms', directory)
    cluster.judge = () => 'pass'
    assert.match(await apply(directory), /Applied 1 change /)
  })

  test('a run that was cut off owns what it created, and not what others put in its place', async () => {
    once(changesKey('cut/made'), () => 'lose-response')
    await fails(/may have been carried out/, set('cut', { 'kv/cut/made': 'ours', 'kv/cut/deleted': 'ours' }))
    once(changesKey('cut/deleted'), () => 'lose-response')
    await fails(/may have been carried out/, '-prune', set('cut', { 'kv/cut/made': 'ours' }))
    once(changesKey('cut/planned'), () => 'drop')
    await fails(/may have been carried out/, set('cut', { 'kv/cut/planned': 'ours' }))
    for (const key of ['planned', 'deleted']) await cluster.api('PUT', `/v1/kv/cut/${key}`, 'theirs')
    await apply('-prune', set('cut'))
    assert.deepEqual(await cluster.api('GET', '/v1/kv/cut/?keys'), ['cut/deleted', 'cut/planned'])
  })

  test('a value too large for a transaction is written alone, and one over the limit is refused', async () => {
    const marked = manifest('large', 'kv_secrets = ["large/"]')
    await refuses(/has 524289 bytes/, set('large', { 'kv/large/k': 'x'.repeat(524_289) }))
    assert.match(
      await apply(set('large', { 'apply.hcl': marked, 'kv/large/j': '', 'kv/large/k': 'x'.repeat(524_288) })),
      /2 transactions/,
    )
    assert.equal((await valueAt('large/k')).length, 524_288)
    await apply('-prune', set('large'))
  })
}

function permissions(): void {
  const INVENTORIES = 'key_prefix "proconsul/sets/" { policy = "write" }\n'

  test('a read that ACLs filter stops the command, and so does the lack of a token', async () => {
    await cluster.api('PUT', '/v1/kv/part/hidden', '')
    await cluster.api('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'unseen' })
    await cluster.api('POST', '/v1/query', { Name: 'unseen', Service: { Service: 'a' } })
    const token = await tokenWith('part', `${INVENTORIES}key "part/k" { policy = "write" }`)
    await refuses(/ACLs hide a part of \/v1\/kv\/part\//, token, set('part', { 'kv/part/k': '' }))
    await refuses(/ACLs hide a part of \/v1\/config/, token, set('part', entry('service-defaults', 'mine', {})))
    await refuses(/ACLs hide a part of \/v1\/query/, token, set('part', { 'queries/q.hcl': 'Name = "q"' }))
    assert.match((await cluster.consul('export', token, '-kv=part', cluster.directory())).err, /ACLs hide/)
    await refuses(/without a token/, '-token=anonymous', set('part', { 'kv/part/k': '' }))
  })

  test('a token that may only read can diff, and is refused before its first write', async () => {
    const token = await tokenWith('reader', `${INVENTORIES}key_prefix "ro/" { policy = "read" }\nacl = "read"`)
    const directory = set('ro', { 'kv/ro/k': '', 'policies/ro.hcl': '# no rules' })
    assert.equal((await cluster.consul('diff', token, directory)).code, 2)
    await refuses(/policy ro needs acl:write.*key ro\/k needs key:write/s, token, directory)
  })

  test("a query's token that the caller cannot read is never overwritten with its placeholder", async () => {
    const query = (Token: string, Service: string) =>
      set('hid', { 'queries/q.json': JSON.stringify({ Name: 'hid', Token, Service: { Service } }) })
    assert.doesNotMatch(await apply(query('t0ps3cret', 'a')), /t0ps3cret/)
    const token = await tokenWith('querier', `${INVENTORIES}query_prefix "" { policy = "write" }`)
    assert.match(await apply(token, query('<hidden>', 'a')), /No changes/)
    await refuses(/only with acl:write/, token, query('<hidden>', 'b'))
    await apply(query('<hidden>', 'b'))
    const stored = (await cluster.api('GET', '/v1/query')).find(({ Name }: { Name: string }) => Name === 'hid')
    assert.deepEqual([stored.Token, stored.Service.Service], ['t0ps3cret', 'b'])
  })
}

function definitions(): void {
  test('a policy that a role outside the set uses is not pruned, and one that tokens use gives a warning', async () => {
    await apply(set('links', { 'policies/linked.hcl': '# no rules' }))
    const role = await cluster.api('PUT', '/v1/acl/role', { Name: 'theirs', Policies: [{ Name: 'linked' }] })
    await refuses(/role theirs still uses policy linked/, '-prune', set('links'))
    await cluster.api('DELETE', `/v1/acl/role/${role.ID}`)
    await cluster.api('PUT', '/v1/acl/token', { Policies: [{ Name: 'linked' }] })
    assert.match(await apply('-prune', set('links')), /deleting policy linked takes its permissions from 1 token/)
  })

  test("a new selector replaces its binding rule, and an auth method's secret is not shown", async () => {
    const Config = { Host: 'https://127.0.0.1:1', CACert: (await selfSigned()).cert, ServiceAccountJWT: jwt('secret') }
    const rule = (Selector: string) =>
      JSON.stringify({ AuthMethod: 'k8s', BindType: 'role', BindName: 'dev', Selector })
    const directory = set('login', {
      'auth-methods/k8s.json': JSON.stringify({ Name: 'k8s', Type: 'kubernetes', Config }),
      'binding-rules/dev.json': rule(''),
    })
    assert.ok(!(await apply(directory)).includes(Config.ServiceAccountJWT))
    writeFileSync(join(directory, 'binding-rules/dev.json'), rule('serviceaccount.name == "a"'))
    await apply(directory)
    assert.deepEqual(
      (await cluster.api('GET', '/v1/acl/binding-rules')).map(({ Selector }: { Selector: string }) => Selector),
      ['serviceaccount.name == "a"'],
    )
    await succeeds('diff', directory)
  })

  test('config entries are written in an order that mixes writes and deletions', async () => {
    const protocols = (Protocol: string) => ({
      ...entry('service-defaults', 'a', { Protocol }),
      ...entry('service-defaults', 'b', { Protocol }),
    })
    const splitter = (from: string, Service: string) =>
      entry('service-splitter', from, { Splits: [{ Weight: 50 }, { Weight: 50, Service }] })
    await apply(set('mesh', { ...protocols('http'), ...splitter('a', 'b') }))
    await refuses(/no order was found/, set('mesh', { ...protocols('grpc'), ...splitter('a', 'b') }))
    const output = await apply('-prune', set('mesh', { ...protocols('grpc'), ...splitter('b', 'a') }))
    assert.match(output, /Deleted config service-splitter\/a.*Updated.*Updated.*Created config service-splitter\/b/s)
    await apply('-prune', set('mesh'))
  })

  test('proxy-defaults can be changed while a router relies on its protocol', async () => {
    const files = (timeout: number) => ({
      ...entry('proxy-defaults', 'global', { Config: { protocol: 'http', local_connect_timeout_ms: timeout } }),
      ...entry('service-router', 'routed', { Routes: [{ Destination: { Service: 'other' } }] }),
    })
    for (const timeout of [1000, 2000]) await apply(set('proxy', files(timeout)))
    await apply('-prune', set('proxy'))
  })
}

function extensions(): void {
  test('where history is on, the printed command undoes the keys', async () => {
    await succeeds('kv', 'retention', '-age=1h', 'undo/')
    await apply(set('undo', { 'kv/undo/app/a': '1', 'kv/undo/app/b': '1' }))
    const output = await apply('-prune', set('undo', { 'kv/undo/app/a': '2', 'kv/undo/app/c': '2' }))
    const undo = /consul (kv restore -at=\d+ -recurse undo\/app\/)$/m.exec(output)![1]!
    await succeeds(...undo.split(' '))
    assert.match(await succeeds('diff', set('undo', { 'kv/undo/app/a': '1', 'kv/undo/app/b': '1' })), /No changes/)
    assert.equal(await valueAt('undo/app/c'), undefined)
  })

  test('a token that cannot list the retention rules gets that command too, and none names the whole store', async () => {
    await succeeds('kv', 'retention', '-age=1h', 'wide')
    const token = await tokenWith('wide', 'key_prefix "" { policy = "write" }')
    const files = { 'kv/wide-a/1': '', 'kv/wide-a/2': '', 'kv/wide-b/1': '' }
    const output = await apply(token, set('wide', { 'apply.hcl': 'name = "wide"\nkv_prefixes = [""]', ...files }))
    const targets = Array.from(output.matchAll(/kv restore .*-at=\d+ (.*)$/gm), ([, target]) => target)
    assert.deepEqual(targets, ['-recurse wide-a/', 'wide-b/1'])
  })

  test('an expiring key is left alone', async () => {
    await cluster.api('PUT', '/v1/kv/ttl/k?expire-after=1h', 'x')
    await refuses(/because it expires/, '-adopt', set('ttl', { 'kv/ttl/k': 'y' }))
  })

  test('the kinds and fields of later versions survive a round trip', async () => {
    const directory = set('later', {
      ...entry('file-system-certificate', 'files', { Certificate: '/a.pem', PrivateKey: '/b.pem' }),
      'roles/later.hcl': 'TemplatedPolicies { TemplateName = "builtin/service" TemplateVariables { Name = "web" } }',
    })
    await apply(directory)
    await succeeds('diff', directory)
    const exported = cluster.directory()
    await succeeds('export', exported)
    await succeeds('diff', exported)
    assert.match(readFileSync(join(exported, 'config/file-system-certificate/files.hcl'), 'utf8'), /"\/b.pem"/)
  })
}
