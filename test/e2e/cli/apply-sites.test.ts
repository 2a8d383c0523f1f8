/** `export`, `diff` and `apply` with failovers and replicated prefixes, in a primary and a secondary datacenter. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import type { KVReplication, ListedFailover } from '../../../src/api/index.ts'
import { main } from '../../../src/main/main.ts'
import { tokenWith } from '../../support/backups.ts'
import { MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'
import { SECONDARY_ACL, SITE_SETTINGS, startTwoSites } from '../../support/two-sites.ts'

const all = secured()
let dc1: SecuredAgent
let dc2: SecuredAgent
before(async () => {
  ;[dc1, dc2] = await startTwoSites(all)
})
after(() => all.stop())

async function consul(agent: SecuredAgent, ...argv: string[]) {
  const lines: string[] = []
  const print = (line: string) => void lines.push(line)
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, CONSUL_HTTP_TOKEN: MANAGEMENT }
  const outBytes = (bytes: Uint8Array) => print(Buffer.from(bytes).toString())
  const code = await main(argv, { out: print, err: print, outBytes, stdin: () => new Uint8Array(), env })
  return { code, text: lines.join('\n') }
}

async function succeeds(agent: SecuredAgent, ...argv: string[]): Promise<string> {
  const { code, text } = await consul(agent, ...argv)
  assert.equal(code, 0, text)
  return text
}

const apply = (agent: SecuredAgent, ...argv: string[]) => succeeds(agent, 'apply', '-yes', ...argv)
const keysIn = async (agent: SecuredAgent) => (await agent.request('GET', '/v1/kv/?recurse')).body

/** Every run that writes begins with its inventory, which is a key. */
async function refuses(agent: SecuredAgent, reason: RegExp, ...argv: string[]): Promise<void> {
  const keys = await keysIn(agent)
  const { code, text } = await consul(agent, 'apply', '-yes', ...argv)
  assert.match(text, reason)
  assert.equal(code, 1)
  assert.equal(await keysIn(agent), keys)
}

function set(name: string, files: Record<string, string> = {}): string {
  const folder = mkdtempSync(join(all.folder, 'set-'))
  const manifest = `name = "${name}"\nkv_prefixes = ["${name.replace('@', '')}/"]\nallow_empty = true`
  for (const [path, content] of Object.entries({ 'apply.hcl': manifest, ...files })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content)
  }
  return folder
}

const prefix = (name: string) => ({ 'replicated-prefixes/p.hcl': `Prefix = "${name}"` })
const failovers = (agent: SecuredAgent) => agent.must<ListedFailover[]>('GET', '/v1/failovers')
const replications = (agent: SecuredAgent) => agent.must<KVReplication[]>('GET', '/v1/kv-replications')
const steps = (text: string) => Array.from(text.matchAll(/^\[\d+\/\d+\] (.*)$/gm), ([, step]) => step)

async function filesOfExport(agent: SecuredAgent, ...flags: string[]) {
  const folder = mkdtempSync(join(all.folder, 'export-'))
  const text = await succeeds(agent, 'export', ...flags, folder)
  await succeeds(agent, 'diff', folder)
  return { text, files: readdirSync(folder, { recursive: true }).join(' ') }
}

const KEYS = { 'kv/shop/a': '1', 'kv/shop/b': '2' }
const WEB = { 'failovers/web.hcl': 'Datacenters = ["DC2", "dc1"]\nTags = ["v2", "v1"]' }
const SHOP = { ...KEYS, ...WEB, ...prefix('shop/') }

test('a prefix is declared after its keys, and an export has both declarations', async () => {
  await apply(dc2, set('shop', KEYS))
  assert.deepEqual(steps(await apply(dc1, set('shop', SHOP))), [
    'Created failover web',
    'Changed 2 keys in one transaction, from key shop/a to key shop/b',
    'Created replicated-prefix shop/',
  ])
  assert.deepEqual((await failovers(dc1))[0]!.Datacenters, ['dc2', 'dc1'])
  await succeeds(dc1, 'diff', set('shop', SHOP))
  const { files } = await filesOfExport(dc1)
  for (const file of ['failovers/web.hcl', 'replicated-prefixes/shop.hcl']) assert.ok(files.includes(file), files)
})

test('an invalid declaration changes nothing', async () => {
  const other = (files: Record<string, string>) => set('other', { 'kv/other/a': '1', ...files })
  await refuses(dc1, /db.hcl:1: Unknown datacenter "dc9"/, other({ 'failovers/db.hcl': 'Datacenters = ["dc9"]' }))
  await refuses(dc1, /Set Datacenters or Nearest/, other({ 'failovers/db.hcl': 'Tags = ["a"]' }))
  await refuses(dc1, /overlaps the replicated prefix "shop\/"/, other(prefix('shop/app/')))
  await refuses(dc1, /overlaps/, other({ ...prefix('other/'), 'replicated-prefixes/q.hcl': 'Prefix = "other/a"' }))
  await refuses(dc1, /cannot be replicated/, other(prefix('proconsul/')))
  const narrowed = { ...SHOP, ...prefix('shop/a'), 'kv/shop/a': 'new' }
  await refuses(dc1, /Apply the keys first/, '-prune', set('shop', narrowed))
})

test('a secondary accepts the same files, and leaves what it copies to the primary', async () => {
  await all.until('the copy', async () => (await replications(dc2))[0]?.State === 'current')
  assert.match(await apply(dc2, '-adopt', set('shop', SHOP)), /No changes: 4 up to date/)
  for (const [path, content] of Object.entries({
    'kv/shop/a': 'x',
    'kv/shop/c': 'x',
    'failovers/db.hcl': 'Nearest = true',
  }))
    await refuses(dc2, /apply it there, with -datacenter=dc1/, set('shop', { ...SHOP, [path]: content }))
  // This set has owned the keys since before they were replicated.
  assert.match(await apply(dc2, '-prune', set('shop')), /No changes/)
  await succeeds(dc1, 'diff', set('shop', SHOP))

  await dc2.must('PUT', '/v1/kv/own', 'x')
  const { text, files } = await filesOfExport(dc2)
  assert.match(text, /the primary datacenter manages them: 4 objects/)
  assert.match(files, /kv\/own/)
  assert.doesNotMatch(files, /shop|failovers/)
})

test('a team declares the failovers of its own services, and no prefix', async () => {
  const rules = (name: string) =>
    `service "pay" { policy = "write" } key_prefix "pay/" { policy = "write" } key_prefix "proconsul/sets/${name}/" { policy = "write" }`
  const team = `-token=${await tokenWith(dc1, 'team', rules('@pay'))}`
  const files = { 'kv/pay/a': '1', 'failovers/pay.hcl': 'Nearest = true' }
  await all.until(
    'the token',
    async () => (await dc2.request('GET', '/v1/acl/token/self', undefined, team.slice(7))).status === 200,
  )
  await refuses(dc2, /-datacenter=dc1/, team, set('@pay', files))
  await apply(dc1, team, set('@pay', files))
  await refuses(dc1, /failover web is not the team's/, team, set('@pay', { ...files, ...WEB }))
  await refuses(dc1, /replicated-prefix pay\/ is not the team's/, team, set('@pay', { ...files, ...prefix('pay/') }))
  assert.deepEqual(steps(await apply(dc1, team, '-prune', set('@pay'))), ['Deleted key pay/a', 'Deleted failover pay'])

  const narrow = `-token=${await tokenWith(dc1, 'narrow', rules('pay'))}`
  await refuses(dc1, /ACLs may hide failover web.*service:read/, narrow, set('pay', WEB))
  await refuses(dc1, /needs operator:write/, narrow, set('pay', prefix('pay/')))
  const denied = `${rules('pay')} operator = "write" key_prefix "ops/" { policy = "read" } key "ops/z" { policy = "deny" }`
  await refuses(
    dc1,
    /needs key:read for every key/,
    `-token=${await tokenWith(dc1, 'ops', denied)}`,
    set('pay', prefix('ops/')),
  )
})

test('a prefix is removed before one that overlaps it is declared, and before its keys are deleted', async () => {
  const changed = { ...SHOP, ...prefix('shop/a'), 'failovers/web.hcl': 'Nearest = true' }
  assert.deepEqual(steps(await apply(dc1, '-prune', set('shop', changed))), [
    'Updated failover web',
    'Deleted replicated-prefix shop/',
    'Created replicated-prefix shop/a',
  ])
  const text = await apply(dc1, '-prune', set('shop'))
  assert.match(text, /keep their copies of shop\/a as ordinary keys, without the changes of 1 key/)
  assert.equal(steps(text)[0], 'Deleted replicated-prefix shop/a')
  assert.deepEqual([await failovers(dc1), await replications(dc1)], [[], []])
})

test('copies stay secret for a token that the primary lacks, also by a later mark and without their declaration', async () => {
  const manifest = (marks: string) => ({
    'apply.hcl': `name = "safe"\nkv_prefixes = ["safe/"]\nkv_secrets = [${marks}]`,
  })
  const files = { 'kv/safe/pin': 'hunter2', 'kv/safe/code': 'hunter3', 'kv/safe/open': 'public', ...prefix('safe/') }
  await apply(dc1, set('safe', { ...files, ...manifest('"safe/pin"') }))
  await all.until('the copy', async () => (await replications(dc2))[0]?.State === 'current')
  await apply(dc1, set('safe', { ...files, ...manifest('"safe/pin", "safe/code"') }))
  await dc1.must('PUT', '/v1/kv/safe/last', 'x')
  await all.until('the last key', async () => (await dc2.request('GET', '/v1/kv/safe/last')).status === 200)
  const { 'replicated-prefixes/p.hcl': _, ...keys } = files as Record<string, string>
  await apply(dc1, '-prune', set('safe', { ...keys, ...manifest('') }))
  await all.until('the removal', async () => (await replications(dc2)).length === 0)

  const token = { Local: true, Policies: [{ Name: 'global-management' }] }
  const { SecretID } = await dc2.must<{ SecretID: string }>('PUT', '/v1/acl/token', token)
  const folder = join(all.folder, 'local-token')
  const text = await succeeds(dc2, 'export', `-token=${SecretID}`, '-kv=safe/', folder)
  const values = ['pin', 'code', 'open'].map((key) => readFileSync(join(folder, 'kv/safe', key), 'utf8').trim())
  assert.deepEqual(values, ['<hidden>', '<hidden>', 'public'])
  assert.match(text, /cannot read the primary datacenter's inventories.*-kv-secrets/)
})

test('through a client agent of Consul, copies stay secret, and a set keeps its declarations', {
  skip: missing('1.16.4'),
}, async () => {
  const manifest = { 'apply.hcl': 'name = "bank"\nkv_prefixes = ["bank/"]\nkv_secrets = ["bank/pin"]' }
  const keys = { ...manifest, 'kv/bank/pin': 'hunter2' }
  await apply(dc1, set('bank', { ...keys, ...prefix('bank/') }))
  await all.until('the copy', async () => (await dc2.request('GET', '/v1/kv/bank/pin')).status === 200)
  const theirs = { kind: '1.16.4', settings: SITE_SETTINGS } as const
  const near = await all.start({ ...theirs, name: 'near', lan: [dc1] })
  const far = await all.start({ ...theirs, name: 'far', datacenter: 'dc2', lan: [dc2] })
  for (const each of [near, far])
    await all.until('the client agent', async () => (await each.request('GET', '/v1/kv/bank/pin')).status === 200)
  const other = set('other', { 'apply.hcl': 'name = "other"\nkv_prefixes = ["bank/"]', 'kv/bank/pin': 'mine' })
  const { text } = await consul(far, 'diff', '-adopt', other)
  assert.ok(text.includes('bank/pin') && !text.includes('hunter2'), text)
  const folder = join(all.folder, 'through-consul')
  await succeeds(far, 'export', '-kv=bank/', folder)
  assert.doesNotMatch(readFileSync(join(folder, 'kv/bank/pin'), 'utf8'), /hunter2/)
  await refuses(near, /cannot read the set's replicated-prefixes/, '-prune', set('bank', keys))
  await apply(near, '-forget', set('bank', keys))
})

test('a server of Consul in another datacenter stops only a set with declarations', {
  skip: missing('1.16.4'),
}, async () => {
  const site = { name: 'old', datacenter: 'dc3', wan: [dc1], settings: SITE_SETTINGS, acl: SECONDARY_ACL }
  await all.start({ ...site, kind: '1.16.4', server: true })
  const client = await all.start({ kind: 'ours', name: 'client', lan: [dc1], settings: SITE_SETTINGS })
  await all.until('dc3', async () => Boolean(await client.must('GET', '/v1/catalog/nodes?dc=dc3')))
  const status = await consul(client, 'status', '-datacenter=dc3')
  assert.match(status.text, /bank\/ is not copied: the leader here runs Consul/)
  assert.notEqual(status.code, 0)
  await refuses(dc1, /failover web cannot be declared: .*server "old.dc3" runs Consul 1.16.4/, set('shop', SHOP))
  await refuses(client, /cannot be declared: in the datacenter dc3/, set('shop', SHOP))
  await apply(client, '-datacenter=dc3', set('shop', KEYS))
  await filesOfExport(client, '-datacenter=dc1')
  await succeeds(client, 'export', '-datacenter=dc3', join(all.folder, 'dc3'))
})
