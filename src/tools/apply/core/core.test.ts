/** The pure steps of `export`, `diff` and `apply`: from files to a plan, and from objects to files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHcl } from '../../../base/hcl/hcl.ts'
import { seededRandom } from '../../../base/random.ts'
import { headKey } from '../../../model/kv/inventory.ts'
import { batchesOf } from './batches.ts'
import { storedDefinition } from './definitions.ts'
import { desiredState } from './desired.ts'
import { exportOf } from './exported.ts'
import { hclText } from './hcl-text.ts'
import { decodeInventories, encodeInventory, NO_INVENTORY } from './inventory.ts'
import { type Item, idOf, type Key } from './items.ts'
import { inOrder } from './order.ts'
import { isIgnored, keysAsFiles } from './paths.ts'
import { makePlan, recordsOf } from './plan.ts'
import { Refusal, refuseIfAny } from './problems.ts'
import { definitionProblems, definitionWarnings, valueProblems } from './rehearsal.ts'
import { planText, problemText } from './render.ts'

type Files = Record<string, string | Uint8Array>

const MANIFEST = 'name = "s"\nkv_prefixes = [""]\nkv_secrets = ["secret/"]\n'
const OPTIONS = { prune: true, forget: false, adopt: false }

const keyOf = (name: string, value: string | Uint8Array, createIndex = 1): Key => {
  return {
    kind: 'key',
    id: idOf('key', name),
    name,
    value: Buffer.from(value),
    flags: 0n,
    stored: { index: 1, createIndex, uuid: '' },
  }
}

function desiredOf(files: Files) {
  const all = Object.entries({ 'apply.hcl': MANIFEST, ...files })
  return desiredState(all.map(([path, content]) => ({ path, bytes: Buffer.from(content) })))
}

const liveOf = (stored: Item[], inventory = NO_INVENTORY) => ({
  items: new Map(stored.map((item) => [item.id, item])),
  inventories: new Map([['s', inventory]]),
})

function planOf(files: Files, stored: Item[] = []) {
  const desired = desiredOf(files)
  const plan = makePlan(desired, liveOf(stored), OPTIONS)
  refuseIfAny([
    ...plan.problems,
    ...valueProblems(plan, desired.manifest),
    ...definitionProblems(plan.changes, stored, undefined),
  ])
  return inOrder(plan, stored, { intentionDefault: { allows: false, isCertain: true } })
}

const ROUTER =
  'Kind = "service-router"\nName = "web"\nRoutes = [\n  {},\n  {\n    Match { HTTP {\n      PathPrefix = "/a"\n    } }\n  },\n]\n'

const INVALID: [Files, RegExp][] = [
  [{ 'kv/a.json': '{\n"a": 1,\n}' }, /^kv\/a.json:3: invalid JSON: /],
  [{ 'kv/a.yml': 'a: 1\nb: 2\na: 3\n' }, /^kv\/a.yml:3: invalid YAML: /],
  [{ 'kv/secret/a.json': '\nhunter2' }, /^kv\/secret\/a.json:2: invalid JSON\. To store .* kv_unchecked in apply.hcl$/],
  [{ 'kv/renamed/a': '<hidden>\r\n' }, /no value to keep.* add the key to kv_secrets/],
  [{ 'queries/q.hcl': 'Name = "q"\nToken = "<hidden, changed>"' }, /^queries\/q.hcl:2: Token .* no value to keep/],
  [{ 'kv/proconsul/sets/s/inventory': '' }, /holds the inventories/],
  [{ 'kv/a': '', 'keys.json': '[{"key": "a", "value": ""}]' }, /^keys.json: key a is also defined in kv\/a$/],
  [{ 'kv/app-dev/a': '', 'apply.hcl': 'name = "s"\nkv_prefixes = ["app/"]' }, /under none of the kv_prefixes/],
  [{ 'apply.hcl': 'name = "s"\nkv_prefixes = ["app"]' }, /^apply.hcl:2: .* must end in a slash/],
  [{ 'apply.hcl': 'name = "s"\n\nkv_secret = ["a/"]' }, /^apply.hcl:3: unknown setting/],
  [{ 'apply.hcl': 'name = "s"\nkv_prefixes = ["a/"]\nkv_secrets = ["kv/a/"]' }, /^apply.hcl:3: .* not a prefix/],
  [{ 'kv/a': '', 'apply.hcl': `${MANIFEST}kv_flags { a = 9007199254740993 }` }, /^apply.hcl:4: .* in quotes/],
  [{ 'policies/p.hcl': 'acl = "read"\nkey "a" {\n  policy = read\n}' }, /^policies\/p.hcl:3: /],
  [{ 'policies/p.hcl': 'acl = "read"\nkey "a" {\n  policy = "raed"\n}' }, /^policies\/p.hcl:3: Invalid key policy/],
  [{ 'policies/p.hcl': 'Name = "p"\nRules = <<EOT\nacl = "read"\nmesh = ]\nEOT\n' }, /^policies\/p.hcl:4: /],
  [{ 'policies/p.hcl': Buffer.from('# ok\n# caf\xe9\n', 'latin1') }, /^policies\/p.hcl:2: .*not valid UTF-8/],
  [{ 'roles/r.hcl': '\nPolicies = ["missing"]' }, /^roles\/r.hcl:2: No such ACL policy/],
  [{ 'policies/p.hcl': '\n' }, /^policies\/p.hcl:1: the file is empty/],
  [{ 'roles/r.yaml': '' }, /must end in .hcl or .json/],
  [
    { 'binding-rules/b.hcl': 'BindType = "role"\nAuthMethod = "none"' },
    /^binding-rules\/b.hcl:2: cannot find auth method/,
  ],
  [
    { 'queries/q.hcl': 'Name = "q"\nService {\n  Servce = "a"\n}' },
    /^queries\/q.hcl:3: unknown field "Service.Servce"/,
  ],
  [{ 'config/r.hcl': ROUTER.replace('PathPrefix', 'Prefix') }, /^config\/r.hcl:7: invalid config key/],
  [{ 'config/r.hcl': ROUTER.replace('"/a"', '"a"') }, /^config\/r.hcl:[57]: .*PathPrefix/],
  [{ 'config/r.hcl': `${ROUTER}Name = "api"` }, /^config\/r.hcl:11: "Name" is set twice/],
  [{ 'config/r.hcl': ROUTER }, /^config\/r.hcl:\d+: config service-router\/web is refused: .*protocol "tcp"/],
]

for (const [files, expected] of INVALID) {
  test(`is refused: ${expected.source}`, () => {
    assert.throws(
      () => planOf(files),
      (error) => {
        assert.ok(error instanceof Refusal)
        assert.match(error.problems.map(problemText).join('\n'), expected)
        return true
      },
    )
  })
}

test("a definition reads the same however it was saved, and a key's bytes stay as they are", () => {
  const policy = '# web\nservice "web" {\n  policy = "write"\n}\n'
  const stored = [storedDefinition('policy', { ID: 'x', Name: 'p', Rules: policy.trim() })]
  const saved = [`\ufeff${policy}`, policy.replaceAll('\n', '\r\n'), Buffer.from(`\ufeff${policy}\n\n`, 'utf16le')]
  for (const text of saved) assert.deepEqual(planOf({ 'policies/p.hcl': text }, stored).changes, [])
  const value = Buffer.from('\ufeff{}\r\n')
  assert.deepEqual((planOf({ 'kv/a.json': value }).changes[0]!.after as Key).value, value)
  for (const name of ['.git', 'a.hcl~', '.a.hcl.swp', '#a#', '.#a', '.DS_Store', 'a.orig'])
    assert.ok(isIgnored(name), name)
  assert.ok(!isIgnored('.env'))
})

test('a syntax error does not quote a secret that lacks its quotation marks', () => {
  const secret = 'eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ3ZWIifQ.c2lnbmF0dXJl'
  for (const text of [`Name = "k8s"\nServiceAccountJWT = ${secret}\n`, `Name = "k8s"\n${secret}`]) {
    assert.throws(
      () => desiredOf({ 'auth-methods/k8s.hcl': text }),
      ({ problems }: Refusal) => problems[0]!.line! >= 2 && !problems[0]!.message.includes('eyJ'),
    )
  }
})

test('a secret of the wrong type is not shown, and one that goes to a new address gives a warning', () => {
  const config = 'OIDCDiscoveryURL = "https://new.example" OIDCClientID = "a" AllowedRedirectURIs = ["a"]'
  const files = (secret: string) => ({
    'auth-methods/m.hcl': `Name = "m" Type = "oidc" Config { ${config} OIDCClientSecret ${secret} }`,
  })
  for (const secret of ['= ["987654"]', '"987654"', `= ${'987654'.repeat(4)}`])
    assert.throws(
      () => planOf(files(secret)),
      ({ problems }: Refusal) => !JSON.stringify(problems).includes('987654'),
    )
  assert.doesNotMatch(
    planText({ plan: planOf(files('= 987654')), options: OPTIONS }, (_, text) => text),
    /987654/,
  )
  const Config = { OIDCDiscoveryURL: 'https://old.example', OIDCClientSecret: 987654 }
  const { warnings } = planOf(files('= "<hidden>"'), [
    storedDefinition('auth-method', { Name: 'm', Type: 'oidc', Config }),
  ])
  assert.deepEqual(warnings, ['auth-method m will send its present secret to a new address'])
})

test('a role or policy whose name differs only in case keeps the name that it has', () => {
  const stored = { ID: 'id', Name: 'web', CreateIndex: 1, ModifyIndex: 1 }
  const items = [storedDefinition('role', stored), storedDefinition('policy', { ...stored, Rules: 'acl = "read"' })]
  const files = { 'roles/Web.hcl': 'Description = "new"', 'policies/WEB.hcl': 'acl = "read"' }
  const { changes, warnings } = makePlan(desiredOf(files), liveOf(items), OPTIONS)
  assert.deepEqual(
    changes.map(({ after }) => after?.kind === 'role' && after.fields.Name),
    ['web'],
  )
  assert.equal(warnings.filter((each) => each.includes('web keeps its name')).length, 2)
})

test('a misspelt resource in a policy is refused, unless the stored policy has the same rules', () => {
  const Rules = 'servce "a" { policy = "deny" }'
  assert.throws(() => planOf({ 'policies/p.hcl': Rules }), Refusal)
  const stored = storedDefinition('policy', {
    ID: '7c2d9f60-0000-4000-8000-000000000001',
    Name: 'p',
    Rules,
    CreateIndex: 1,
    ModifyIndex: 1,
  })
  const { changes } = planOf({ 'policies/p.json': JSON.stringify({ Name: 'p', Description: 'new', Rules }) }, [stored])
  assert.match(changes.flatMap(definitionWarnings).join(), /"servce" is unknown in the rules, and has no effect/)
})

test('a diff has no character that a terminal would interpret', () => {
  const plan = planOf({
    'kv/a\u001b[2J': 'x\u001b]0;title\u0007\r\n\u202e',
    'roles/r.json': '{"Description": "\\u009b2J\\n"}',
  })
  assert.doesNotMatch(
    planText({ plan, options: OPTIONS }, (_, text) => text),
    /[^\n -~]/,
  )
})

test('only the keys that can be files on every file system become files', () => {
  const impossible = [
    'a',
    'a/',
    'b//c',
    '..',
    'x/../y',
    'Case',
    'case',
    'Dir/a',
    'dir/b',
    'e\u0301',
    'n\0',
    'f~',
    '.git/x',
    '.git./x',
    'y/GIT~1 ',
  ]
  const possible = ['a/b', '\u00e9', 'db:port', '.env']
  assert.deepEqual([...keysAsFiles([...impossible, 'l'.repeat(256), ...possible], false)], possible)
  assert.deepEqual([...keysAsFiles(['db:port', 'nul.txt', 'dot.', 'fine'], true)], ['fine'])
})

test('an export has no defaults, computed fields or secrets', () => {
  const Sources = [{ Name: 'a', Action: 'allow', Precedence: 9, Type: 'consul', LegacyID: 'x' }]
  const stored = [
    storedDefinition('config', { Kind: 'service-intentions', Name: '*', Sources, Hash: 5, ModifyIndex: 7 }),
    storedDefinition('config', { Kind: 'inline-certificate', Name: 'c', Certificate: 'public', PrivateKey: 'private' }),
    storedDefinition('auth-method', { Name: 'm', Config: { oidcclientsecret: 'private', BoundAudiences: ['one'] } }),
  ]
  const { files } = exportOf(stored, {
    name: 's',
    prefixes: [],
    secretPrefixes: [],
    withSecrets: false,
    onWindows: false,
  })
  assert.deepEqual(Object.fromEntries(files.map(({ path, bytes }) => [path, Buffer.from(bytes).toString()])), {
    'config/service-intentions/all.hcl':
      'Kind = "service-intentions"\nName = "*"\nSources = [\n  {\n    Name   = "a"\n    Action = "allow"\n  },\n]\n',
    'config/inline-certificate/c.hcl':
      'Kind        = "inline-certificate"\nName        = "c"\nCertificate = "public"\nPrivateKey  = "<hidden>"\n',
    'auth-methods/m.hcl': 'Name = "m"\nConfig = {\n  BoundAudiences   = ["one"]\n  oidcclientsecret = "<hidden>"\n}\n',
    'apply.hcl': 'name = "s"\n',
  })
})

test('an export hides the keys that evidently hold a secret, unless it is to have secrets', () => {
  const secret = {
    'db/password': 'hunter2',
    'db/url': 'postgres://shop:hunter2@db/shop',
    'spring/data': 'server:\n  port: 80\ndatasource:\n  password: hunter2\n',
    'stripe.json': '{"apiKey": "hunter2"}',
    'a/password': '$hunter2!',
    'b/password': '#hunter2',
    'c/secret': '/hunter2+K7',
    'd/data': 'password: "%hunter2"\n',
    'h/comma': '{"password": ",hunter2"}',
    'h/quote': `{"password": "'hunter2"}`,
    'h/number': 'password: "12;hunter2"',
    'h/block': 'api_key: >-\n  hunter2\n',
    'h/url': 'postgres://shop:/hunt/er2@db/shop',
    'h/unclosed/password': '$(hunter2',
    'h/json/secret': '{"user": "shop", "value": "hunter2"}',
    'j/ampersand': 'password=1234&hunter2',
    'j/dollar/password': '$uper_secret',
    'j/comment': 'secret: | # prod\n\n  hunter2',
    'j/escaped': JSON.stringify({ cfg: '{"password":"hunter2"}' }),
    'rails/secret_key_base': 'hunter2',
    tls: '-----BEGIN EC PRIVATE KEY-----\nhunter2',
  }
  const plain = {
    'ui/password-length': 'twelve',
    'db/use-token': 'true',
    'spring/other': 'token:\n  ttl: 5m\npassword: \x24{DB_PASSWORD}\ntoken-url: https://id:8443/token\n',
    'e/password': '/run/secrets/db',
    'f/token': '{{ env "TOKEN" }}',
    'g/data': 'password=$DB_PASSWORD\nsecret: |\n',
    'i/data': 'password: <your password>\ntoken: NULL\nsecret = %(db)s\napi_key: {{ vault.key }}\npasswd=""\n',
    'i/nested': '{"secret": {"name": "db"}, "token": null, "url": "https://id:8443/users/a@b"}',
    'i/flow': 'secret: {name: db}\npassword: \x24{A:b} # or "c"\nToken=Off;Port=5432',
    'k/defaults': 'password: \x24{DB_PASSWORD:}\nTOKEN=\x24{API_TOKEN:-}\nsecret: |\n  \x24{DB_SECRET}',
    'k/template': 'password = "{{ key "db/pw" }}"\ntoken = "\x24{file("x")}"\nsecret = { name = "db" }',
    'k/forgot_password': '{"enabled": true, "ttl": "1h"}',
    'k/url': 'https://example.com/?token=1&page=2',
    repository: 'ssh://git@example.com:22/a',
  }
  const keys = Object.entries({ ...secret, ...plain }).map(([name, text]) => ({
    id: name,
    kind: 'key' as const,
    name,
    value: Buffer.from(text),
    flags: 0n,
  }))
  const exported = (withSecrets: boolean) => {
    const { files } = exportOf(keys, { name: 's', prefixes: [''], secretPrefixes: [], withSecrets, onWindows: false })
    return Object.fromEntries(files.map(({ path, bytes }) => [path.replace('kv/', ''), Buffer.from(bytes).toString()]))
  }
  const [hidden, whole] = [exported(false), exported(true)]
  for (const [name, text] of Object.entries(secret)) {
    assert.deepEqual([hidden[name], whole[name]], ['<hidden>', text])
    assert.ok(hidden['apply.hcl']!.includes(`"${name}"`), name)
  }
  for (const [name, text] of Object.entries(plain)) assert.equal(hidden[name], text)
})

test('any string reads back from HCL as it was written', () => {
  const random = seededRandom(Number(process.env.FUZZ_SEED ?? 1))
  const pieces = [
    '$',
    '{',
    '}',
    '$' + '{',
    '"',
    '\\',
    '\n',
    '\r',
    '\t',
    'EOT',
    ' ',
    'a',
    '#',
    '\0',
    '\ue123',
    '🙂',
    'true',
  ]
  const text = () => Array.from({ length: random.int(8) }, () => pieces[random.int(pieces.length)]).join('')
  for (let round = 0; round < 2000; round++) {
    const fields = { [text()]: text() }
    assert.deepEqual({ ...parseHcl(hclText(fields)) }, fields)
  }
})

test('an inventory of 50,000 keys has parts within the limit of a value, and a damaged one is refused', () => {
  const members = new Set(Array.from({ length: 50_000 }, (_, at) => `key:shop/some/folder/${at}`))
  const { head, parts } = encodeInventory('s', { ...NO_INVENTORY, members }, 'run')
  assert.ok(parts.every(({ value }) => value.length < 512 * 1024))
  const keys = [keyOf(headKey('s'), head), ...parts.map(({ key, value }) => keyOf(key, value))]
  assert.equal(decodeInventories(keys).get('s')!.members.size, members.size)
  assert.throws(() => decodeInventories(keys.slice(0, -1)), /is damaged/)
})

/** Whether a key is pruned after a run that was killed once it had recorded its claims. */
function isPrunedAfterKill(files: Files, before: ReturnType<typeof liveOf>, found: Key): boolean {
  const desired = desiredOf(files)
  const { during } = recordsOf(desired, before, makePlan(desired, before, OPTIONS), OPTIONS)!
  const { changes } = makePlan(desiredOf({ 'kv/other': '' }), liveOf([found], { ...NO_INVENTORY, ...during }), OPTIONS)
  return changes.some(({ action }) => action === 'delete')
}

test('a killed run owns the key that it has created, and not one that somebody else has', () => {
  assert.ok(isPrunedAfterKill({ 'kv/a': 'ours' }, liveOf([]), keyOf('a', 'ours')))
  assert.ok(!isPrunedAfterKill({ 'kv/a': 'ours' }, liveOf([]), keyOf('a', 'theirs')))
})

test('a killed run keeps the key that it has not deleted, even if edited, and not one that was created again', () => {
  const before = liveOf([keyOf('a', 'ours', 5)], { ...NO_INVENTORY, members: new Set(['key:a']) })
  assert.ok(isPrunedAfterKill({ 'kv/other': '' }, before, keyOf('a', 'edited', 5)))
  assert.ok(!isPrunedAfterKill({ 'kv/other': '' }, before, keyOf('a', 'ours', 9)))
})

test('a placeholder outside kv_secrets does not overwrite a value', () => {
  assert.throws(() => planOf({ 'kv/a': '<hidden>' }, [keyOf('a', 'hunter2')]), /only under kv_secrets/)
})

test('a run without changes records a secret prefix, also if the set owns no key under it', () => {
  const [desired, live] = [desiredOf({ 'kv/a': '' }), liveOf([keyOf('a', '')])]
  assert.deepEqual(recordsOf(desired, live, makePlan(desired, live, OPTIONS), OPTIONS)?.after.secretPrefixes, [
    'secret/',
  ])
})

test('keys share a transaction as far as its limits allow', () => {
  const sizes = (values: string[], txnBytesMax?: number) =>
    batchesOf(
      values.map((value, at) => ({ action: 'create', after: keyOf(`k${at}`, value) })),
      txnBytesMax,
    ).map(({ length }) => length)
  assert.deepEqual(sizes(Array(3).fill('x'.repeat(20_000)), 65_536), [2, 1])
  assert.deepEqual(sizes(Array(130).fill('')), [127, 3])
  assert.deepEqual(sizes(['', 'x'.repeat(200_000), 'x'.repeat(200_000), 'x'.repeat(500_000), '']), [2, 1, 1, 1])
})
