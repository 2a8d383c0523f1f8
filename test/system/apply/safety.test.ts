/**
 * Nothing is lost or exposed at any moment of a run, and `diff` agrees with `apply`: on a running agent, with the real
 * Git. APPLY_SEED sets the first seed of the properties, and APPLY_SEEDS their number.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { type Files, startTestCluster, type TestCluster } from '../../support/apply/cluster.ts'
import { jwt, readState, wipe } from '../../support/apply/random-state.ts'
import { checkSecrets } from '../../support/apply/secrets-property.ts'
import { selfSigned } from '../../support/certificates.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const SEEDS = 8

let cluster: TestCluster

const set = (files: Files = {}) =>
  cluster.directory({ 'apply.hcl': 'name = "set"\nkv_prefixes = ["set/"]\nallow_empty = true', ...files })
const entry = (Kind: string, Name: string, fields: object) => ({
  [`config/${Kind}/${Name}.json`]: JSON.stringify({ Kind, Name, ...fields }),
})
const names = async () => [...(await readState(cluster)).values()].map(({ Key, Name }) => String(Key ?? Name)).sort()

async function exits(expected: number, ...argv: string[]): Promise<string> {
  const { code, out, err } = await cluster.consul(...argv)
  assert.equal(code, expected, `${argv.join(' ')}\n${out}\n${err}`)
  return `${out}\n${err}`
}

const apply = (...argv: string[]) => exits(0, 'apply', '-yes', '-prune', ...argv)

function git(cwd: string, ...args: string[]): string {
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com']
  return execFileSync('git', [...identity, ...args], {
    cwd,
    env: { PATH: process.env.PATH },
    encoding: 'utf8',
    stdio: 'pipe',
  })
}

function commitAndClone(repository: string): string {
  git(repository, 'add', '.')
  git(repository, 'commit', '--allow-empty', '-m', 'change')
  const clone = cluster.directory()
  git(clone, 'clone', '--depth=1', `file://${repository}`, '.')
  return clone
}

function testOnEmpty(title: string, run: () => Promise<void>): void {
  test(title, async () => {
    cluster.judge = () => 'pass'
    await wipe(cluster)
    await cluster.api('DELETE', '/v1/kv/proconsul/?recurse')
    await run()
  })
}

/** @param command the path of Consul; Proconsul by default */
function safetySuite(command?: string): void {
  before(async () => {
    cluster = await startTestCluster(command)
  })
  after(() => cluster?.stop())
  for (let count = 0; count < Number(process.env.APPLY_SEEDS ?? SEEDS); count++) {
    const seed = Number(process.env.APPLY_SEED ?? 1) + count
    testOnEmpty(`no secret is lost or shown, seed ${seed}`, () => checkSecrets(cluster, seed))
    testOnEmpty(`a fresh clone prunes exactly what was removed, seed ${seed}`, () => checkClone(seed))
  }
  checkouts()
  secrets()
  access()
}

const KEYS = ['logs', '.env', 'build/id', 'tls.key', 'plain', 'a', 'a/b', ':odd [name]*', '日本.key']
const RULES = ['logs', '.env', 'build/', '*.key', '*.json', 'config/', 'policies', '!tls.key', ':odd*']

async function checkClone(seed: number): Promise<void> {
  const random = seededRandom(seed)
  const some = (choices: readonly string[], share: number) => choices.filter(() => random.float() < share)
  for (const key of KEYS) await cluster.api('PUT', `/v1/kv/set/${encodeURI(key)}`, 'value')
  await cluster.api('PUT', '/v1/acl/policy', { Name: 'reader' })
  await cluster.api('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'web' })
  const objects = new Map([
    ...KEYS.map((key) => [key === 'a' ? 'keys.json' : `kv/set/${key}`, `set/${key}`] as const),
    ['policies/reader.hcl', 'reader'],
    ['config/service-defaults/web.hcl', 'web'],
  ])
  const repository = cluster.directory({ '.gitignore': some(RULES, 0.6).join(seed % 3 ? '\n' : '\r\n') })
  const directory = join(repository, 'set')
  // Without a repository at first, the inventory learns nothing of Git, as with an earlier release.
  const startsInGit = seed % 2 === 1
  if (startsInGit) {
    git(repository, 'init')
    writeFileSync(join(repository, '.git/info/exclude'), some(RULES, 0.5).join('\n'))
  }
  const outputs = [await exits(0, 'export', directory), await apply('-adopt', directory)]
  git(repository, 'init')
  const ignored = git(directory, 'ls-files', '-z', '--others', '--ignored', '--exclude-standard')
    .split('\0')
    .slice(0, -1)
  for (const output of startsInGit ? outputs : [])
    assert.deepEqual(Array.from(output.matchAll(/Git ignores (.*?), so/g), ([, path]) => path).sort(), ignored.sort())
  const forced = some(ignored, 0.3)
  for (const path of forced) git(directory, '--literal-pathspecs', 'add', '-f', path)
  const tracked = [...objects.keys()].filter(
    (path) => path !== 'kv/set/a/b' && (forced.includes(path) || !ignored.includes(path)),
  )
  for (const removed of [[], some(tracked, 0.5)]) {
    for (const path of removed) {
      git(directory, '--literal-pathspecs', 'rm', path)
      objects.delete(path)
    }
    const clone = join(commitAndClone(repository), 'set')
    await exits(removed.length > 0 ? 2 : 0, 'diff', '-prune', clone)
    await apply(clone)
    assert.deepEqual(await names(), [...objects.values()].sort())
  }
}

function checkouts(): void {
  testOnEmpty('a sparse checkout, an empty submodule, a misspelt folder and a failing Git delete nothing', async () => {
    const repository = set({
      '.gitignore': '',
      'kv/set/a/k': '',
      'kv/set/b/k': '',
      'kv/set/c/k': '',
      'policies/p.hcl': '# none',
    })
    for (const each of [repository, join(repository, 'kv/set/c')]) git(each, 'init')
    commitAndClone(join(repository, 'kv/set/c'))
    await apply(repository)
    const clone = commitAndClone(repository)
    git(clone, 'sparse-checkout', 'set', 'kv/set/a', 'policies')
    renameSync(join(clone, 'policies'), join(clone, 'polices'))
    assert.equal(JSON.parse(await apply('-format=json', clone)).Spared.length, 3)
    writeFileSync(join(clone, '.git/index'), 'damaged')
    assert.match(await exits(1, 'apply', '-yes', '-prune', clone), /cannot ask Git.*-prune-ignored/)
    assert.equal((await names()).length, 4)
    await apply('-prune-ignored', clone)
    assert.deepEqual(await names(), ['set/a/k'])
  })

  testOnEmpty('no plan shows the value of a key whose file Git ignores', async () => {
    const repository = set({ '.gitignore': '*.key', 'kv/set/tls.key': 'hunter2', 'kv/set/k': 'public' })
    git(repository, 'init')
    const created = await apply(repository)
    assert.match(created, /public/)
    const pruning = ['diff', '-prune', '-prune-ignored']
    const clone = commitAndClone(repository)
    for (const plan of [
      created,
      await exits(2, ...pruning, clone),
      await exits(2, ...pruning, '-format=json', clone),
    ]) {
      assert.match(plan, /set\/tls\.key/)
      assert.doesNotMatch(plan, /hunter2/)
    }
  })

  testOnEmpty('a generated directory that Git ignores as a whole is pruned', async () => {
    await apply(set({ 'kv/set/k': '' }))
    const generated = set({ '.gitignore': '*' })
    git(generated, 'init')
    await apply(generated)
    assert.deepEqual(await names(), [])
  })

  testOnEmpty("enrollment's policy can be narrowed, and is neither exported nor pruned", async () => {
    await cluster.api('PUT', '/v1/acl/policy', { Name: 'enrolled-agent-dns' })
    assert.match(await exits(0, 'export', cluster.directory()), /Exported 0 objects/)
    await apply('-adopt', set({ 'policies/enrolled-agent-dns.hcl': 'node "a" { policy = "read" }' }))
    await exits(0, 'diff', set())
    await apply(set())
    assert.deepEqual(await names(), ['enrolled-agent-dns'])
  })
}

async function tokenWith(...policies: string[]): Promise<string> {
  return (await cluster.api('PUT', '/v1/acl/token', { Policies: policies.map((Name) => ({ Name })) })).SecretID
}

function secrets(): void {
  const MARKED = {
    'apply.hcl': 'name = "set"\nkv_prefixes = ["set/"]\nkv_secrets = ["set/pw"]',
    'kv/set/pw': 'hunter2',
  }

  testOnEmpty(
    'a secret stays one when it is moved or linked, and for a token that cannot read the inventory',
    async () => {
      const linked = set({ ...MARKED, '.gitignore': '.env\npw', '.env': 'hunter3' })
      git(linked, 'init')
      symlinkSync('pw', join(linked, 'kv/set/copy'))
      symlinkSync('../../.env', join(linked, 'kv/set/env'))
      assert.doesNotMatch((await apply(linked)) + (await apply(set({ 'kv/set/moved': 'hunter2' }))), /hunter/)
      const exported = cluster.directory()
      await exits(0, 'export', exported)
      assert.equal(readFileSync(join(exported, 'kv/set/moved'), 'utf8'), '<hidden>')
      await cluster.api('PUT', '/v1/acl/policy', { Name: 'keys', Rules: 'key_prefix "set/" { policy = "read" }' })
      assert.match(
        await exits(1, 'export', `-token=${await tokenWith('keys')}`, '-kv=set', cluster.directory()),
        /cannot tell which keys are secret/,
      )
    },
  )

  testOnEmpty('a token that only reads can check the change of a query with a token', async () => {
    const query = (Token: string, Service: string) =>
      set({ 'queries/q.json': JSON.stringify({ Name: 'q', Token, Service: { Service } }) })
    await apply(query('hunter2', 'a'))
    await exits(2, 'diff', `-token=${await tokenWith('builtin/global-read-only')}`, query('<hidden>', 'b'))
  })
}

/** Runs `check` after each write of a run. */
async function applyChecking(directory: string, check: () => Promise<boolean>): Promise<void> {
  const results: boolean[] = []
  cluster.judge = async ({ isWrite, url }) => {
    if (isWrite && url !== '/v1/txn') results.push(await check())
    return 'pass' as const
  }
  assert.doesNotMatch(await apply(directory), /No order/)
  cluster.judge = () => 'pass'
  assert.deepEqual(new Set(results), new Set([true]))
}

function access(): void {
  const intention = (to: string, Name: string, Action: string) =>
    entry('service-intentions', to, { Sources: [{ Name, Action }] })

  testOnEmpty('flipping the wildcard intention never changes the verdict of its exceptions', async () => {
    for (const [usual, flipped] of [
      ['deny', 'allow'],
      ['allow', 'deny'],
    ] as const) {
      const plain = set(intention('*', '*', usual))
      await apply(plain)
      const isUsual = async () =>
        (await cluster.api('GET', '/v1/connect/intentions/check?source=web&destination=db')).Allowed ===
        (usual === 'allow')
      await applyChecking(
        set({ ...intention('*', '*', flipped), ...intention('api', 'web', usual), ...intention('db', 'web', usual) }),
        isUsual,
      )
      await applyChecking(plain, isUsual)
    }
    await apply(set({ ...intention('*', 'a', 'allow'), ...intention('db', 'b', 'allow') }))
    const swapped = set({ ...intention('*', 'b', 'allow'), ...intention('db', 'a', 'allow') })
    assert.match(
      await exits(2, 'diff', swapped),
      /No order of the writes can .*\n {2}connections from a to db are denied\n\n/,
    )
  })

  testOnEmpty('a denial that moves between policies never uncovers what a policy outside the set grants', async () => {
    const [denies, none] = ['key "set/k" { policy = "deny" }', '# none']
    await cluster.api('PUT', '/v1/acl/policy', { Name: 'outside', Rules: 'key_prefix "" { policy = "read" }' })
    await apply(set({ 'policies/a.hcl': denies, 'policies/b.hcl': none, 'kv/set/k': '' }))
    const token = await tokenWith('a', 'b', 'outside')
    const isDenied = async () => (await cluster.send('GET', `/v1/kv/set/k?token=${token}`)).status === 403
    await applyChecking(set({ 'policies/a.hcl': none, 'policies/b.hcl': denies, 'kv/set/k': '' }), isDenied)
  })

  testOnEmpty('diff fails for what apply would refuse or leave dangling', async () => {
    const method = (CACert: string) => ({
      'auth-methods/m.json': JSON.stringify({
        Name: 'm',
        Type: 'kubernetes',
        Config: { Host: 'https://127.0.0.1:1', CACert, ServiceAccountJWT: jwt('m') },
      }),
    })
    const gateway = (Name: string) => entry('api-gateway', 'gate', { Listeners: [{ Name, Port: 80, Protocol: 'tcp' }] })
    const users = {
      ...method((await selfSigned()).cert),
      'binding-rules/b.hcl': 'AuthMethod = "m" BindType = "role" BindName = "dev"',
      ...entry('tcp-route', 'route', { Parents: [{ Name: 'gate', SectionName: 'one' }], Services: [{ Name: 'web' }] }),
    }
    await cluster.api('PUT', '/v1/kv/set/theirs', '1')
    assert.match(await exits(1, 'diff', set({ 'kv/set/theirs': '2' })), /-adopt takes it over/)
    assert.match(await exits(1, 'diff', set(method('none'))), /error parsing kubernetes ca cert/)
    assert.match(await exits(1, 'diff', set(users)), /refers to role dev.*refers to config api-gateway\/gate/s)
    await apply(set({ ...users, ...gateway('one'), 'roles/dev.json': '{}', 'policies/p.hcl': '# none' }))
    await tokenWith('p')
    const broken = set({ ...users, ...gateway('two') })
    const outputs = [
      await exits(1, 'diff', '-prune', broken),
      await exits(2, 'diff', '-prune', '-allow-dangling', broken),
      await apply(broken),
    ]
    for (const output of outputs) assert.match(output, /refers to role dev.*the listener one .*from 1 token/s)
    await exits(2, 'diff', set({ ...users, ...gateway('three') }))
  })
}

describe('on Proconsul', () => safetySuite())
describe('on Consul 1.16.4', { skip: NO_CONSUL_1_16 }, () => safetySuite(process.env.REAL_CONSUL_1_16))
