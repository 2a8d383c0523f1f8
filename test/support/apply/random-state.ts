/** Random states of every kind that a set can hold. They are written and read through the HTTP API alone. */
import { createPublicKey } from 'node:crypto'
import { type Random, shuffle } from '../../../src/base/random.ts'
import { CONFIG_KINDS } from '../../../src/model/config-entries/config-entry.ts'
import { entriesOfAllKinds } from '../../interop/mesh/sample-config-entries.ts'
import type { Pair } from '../certificates.ts'
import type { TestCluster } from './cluster.ts'

type Row = Record<string, unknown>

const AWKWARD_KEYS = [
  ...['a', 'a/b', 'a/', 'A/b', 'c//d', '..', '../up', './here', 'x~', '.git/config', '#draft#', 'nul\0', 'back\\slash'],
  ...[
    'caf\u00e9',
    'cafe\u0301',
    'Readme',
    'README',
    'l'.repeat(300),
    'two words',
    'q?x=1#y%20',
    'esc\u001b[2J',
    '__proto__',
  ],
  ...['app.json', 'app.yaml', '.env', 'db:port', 'line\nbreak'],
]
const TEXTS = [
  '',
  'plain',
  'two\nlines\n',
  'crlf\r\n',
  '\ufeffbom',
  `\${a} \${"b} \\ $\${`,
  'EOT\n',
  '{"a": 1}',
  '\u001b[31m',
  '日本 🙂',
]
const SERVICES = ['web', 'api', 'db']

export const jwt = (sub: string) =>
  [{ alg: 'RS256' }, { sub }, 'signature']
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')

export async function writeRandomState(cluster: TestCluster, random: Random, certificate: Pair): Promise<void> {
  const pick = <T>(choices: readonly T[]) => choices[random.int(choices.length)]!
  const some = <T>(choices: readonly T[]) => shuffle([...choices], random).filter(() => random.float() < 0.6)
  const numbered = Array.from({ length: pick([0, 5, 250]) }, (_, at) => `many/${at}`)
  const operations = some([...AWKWARD_KEYS, ...numbered]).map((key) => {
    const value = random.float() < 0.2 ? random.bytes(random.int(40)) : pick(TEXTS)
    const flags = pick(['0', '0', '0', '7', '18446744073709551615'])
    const base64 = Buffer.from(value).toString('base64')
    return `{"KV":{"Verb":"set","Key":${JSON.stringify(`set/${key}`)},"Flags":${flags},"Value":"${base64}"}}`
  })
  for (let at = 0; at < operations.length; at += 100)
    await cluster.api('PUT', '/v1/txn', `[${operations.slice(at, at + 100)}]`)

  const policies = some(['read', 'Write', 'team/ops', 'con'])
  for (const Name of policies) {
    const Rules = pick(['', `# ${pick(SERVICES)}\nnode "a" {\n  policy = "read"\n}\n`, '{"operator": "read"}\n'])
    await cluster.api('PUT', '/v1/acl/policy', { Name, Rules, Description: pick(TEXTS), Datacenters: some(['dc1']) })
  }
  for (const Name of some(['dev', 'Ops'])) {
    await cluster.api('PUT', '/v1/acl/role', {
      Name,
      Description: pick(TEXTS),
      Policies: some(policies).map((each) => ({ Name: each })),
      ServiceIdentities: some(SERVICES).map((ServiceName) => ({
        ServiceName,
        Datacenters: some(['dc1', 'dc2']).sort(),
      })),
      NodeIdentities: some(['n1', 'n2']).map((NodeName) => ({ NodeName, Datacenter: 'dc1' })),
    })
  }
  const publicKey = createPublicKey(certificate.key).export({ type: 'spki', format: 'pem' })
  const methods = [
    {
      Name: 'ci',
      Type: 'jwt',
      Config: { JWTValidationPubKeys: [publicKey], BoundAudiences: some(['a', 'b']), ClaimMappings: { sub: 'who' } },
    },
    {
      Name: 'k8s',
      Type: 'kubernetes',
      Config: { Host: 'https://127.0.0.1:1', CACert: certificate.cert, ServiceAccountJWT: jwt(pick(['s1', 's2'])) },
    },
  ]
  for (const method of some(methods)) {
    await cluster.api('PUT', '/v1/acl/auth-method', {
      ...method,
      MaxTokenTTL: pick(['0s', '90m']),
      Description: pick(TEXTS),
    })
    const field = method.Type === 'jwt' ? 'value.who' : 'serviceaccount.name'
    for (const BindName of some(['dev', `x-\${${field}}`])) {
      for (const Selector of some(['', `${field} == "a"`, `${field} == "A"`])) {
        const rule = { AuthMethod: method.Name, BindType: 'role', BindName, Selector, Description: pick(TEXTS) }
        await cluster.api('PUT', '/v1/acl/binding-rule', rule)
      }
    }
  }
  for (const query of some([
    { Name: 'near' },
    { Name: 'geo-', Template: { Type: 'name_prefix_match', Regexp: '^geo-(\\w+)$' } },
    { Template: { Type: 'name_prefix_match' } },
  ])) {
    const Service = { Service: pick(SERVICES), Tags: some(['a', '!b']), Failover: { NearestN: random.int(3) } }
    await cluster.api('POST', '/v1/query', {
      ...query,
      Service,
      Token: pick(['', 't1', 't2']),
      DNS: { TTL: pick(['', '10s']) },
    })
  }

  const protocol = () => pick(['http', 'http', 'grpc', 'tcp'])
  const entries = [
    ...some([
      {
        Kind: 'proxy-defaults',
        Name: 'global',
        Config: { protocol: protocol(), text: pick(TEXTS), none: pick([null, 0]) },
      },
    ]),
    ...some(SERVICES).map((Name) => ({
      Kind: 'service-defaults',
      Name,
      Protocol: protocol(),
      Meta: { note: pick(TEXTS) },
    })),
    ...entriesOfAllKinds(certificate).filter(() => random.float() < 0.5),
    ...some(SERVICES).map((Name) => {
      const subset = pick(['v1', 'v2'])
      return { Kind: 'service-resolver', Name, DefaultSubset: subset, Subsets: { [subset]: { OnlyPassing: true } } }
    }),
    ...some(SERVICES).map((Name) => ({
      Kind: 'service-splitter',
      Name,
      Splits: [{ Weight: 33.33 }, { Weight: 66.67, Service: pick(SERVICES), ServiceSubset: pick(['', 'v1', 'v2']) }],
    })),
    ...some(SERVICES).map((Name) => ({
      Kind: 'service-router',
      Name,
      Routes: [{ Destination: { Service: pick(SERVICES) } }],
    })),
    ...some(['db', '*']).map((Name) => ({
      Kind: 'service-intentions',
      Name,
      Sources: [
        { Name: '*', Action: 'deny' },
        { Name: 'web', Action: 'allow' },
      ],
    })),
    ...some([
      { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'far', Consumers: [{ Peer: 'other' }] }] },
    ]),
  ]
  // The servers refuse some of them, and the rest is a valid state. A second version of an entry might leave it
  // invalid.
  const written = new Set<string>()
  for (const entry of entries) {
    const id = `${entry.Kind}/${entry.Name}`
    if (!written.has(id) && (await cluster.send('PUT', '/v1/config', entry)).status === 200) written.add(id)
  }
}

/** Every object by the path that deletes it. Keys are kept as text, since their flags have 64 bits. */
export async function readState(cluster: TestCluster): Promise<Map<string, Row>> {
  const state = new Map<string, Row>()
  const list = async (path: string): Promise<Row[]> => (await cluster.api('GET', path)) ?? []
  const keys = await cluster.send('GET', '/v1/kv/set/?recurse')
  const quotedFlags = keys.body.replace(/"Flags": ?(\d+)/g, '"Flags":"$1"')
  for (const pair of keys.status === 404 ? [] : JSON.parse(quotedFlags)) state.set(`kv ${pair.Key}`, pair)
  for (const [one, many] of [
    ['binding-rule', 'binding-rules'],
    ['auth-method', 'auth-methods'],
    ['role', 'roles'],
    ['policy', 'policies'],
  ]) {
    for (const { ID, Name } of await list(`/v1/acl/${many}`)) {
      const path = `/v1/acl/${one}/${ID ?? Name}`
      if (!String(ID).startsWith('00000000-')) state.set(path, await cluster.api('GET', path))
    }
  }
  for (const query of await list('/v1/query')) state.set(`/v1/query/${query.ID}`, query)
  for (const kind of CONFIG_KINDS.filter((each) => !/^(bound|file)-/.test(each))) {
    for (const entry of await list(`/v1/config/${kind}`)) state.set(`/v1/config/${kind}/${entry.Name ?? kind}`, entry)
  }
  return state
}

export async function wipe(cluster: TestCluster): Promise<void> {
  await cluster.api('DELETE', '/v1/kv/set/?recurse')
  const remaining = new Set((await readState(cluster)).keys())
  while (remaining.size > 0) {
    const { size } = remaining
    for (const path of remaining) if ((await cluster.send('DELETE', path)).status === 200) remaining.delete(path)
    if (remaining.size === size) throw new Error(`cannot delete ${[...remaining]}`)
  }
}

const ASSIGNED = ['ID', 'Hash', 'CreateIndex', 'ModifyIndex', 'Status']
const UNORDERED = ['Policies', 'ServiceIdentities', 'NodeIdentities']

/** The objects as sorted texts, without what differs between two clusters that have the same. */
export function contents(rows: Iterable<Row>): string[] {
  function replacer(name: string, value: unknown): unknown {
    if (ASSIGNED.includes(name) || (Array.isArray(value) && value.length === 0) || value === null) return undefined
    if (Array.isArray(value)) return UNORDERED.includes(name) ? contents(value) : value
    return typeof value === 'object' ? Object.fromEntries(Object.entries(value).sort()) : value
  }
  return [...rows].map((row) => JSON.stringify(row, replacer)).sort()
}
