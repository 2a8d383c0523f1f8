/**
 * Records Consul 1.16.4's answers to generated expressions, for languages.test.ts. It needs Go and Consul's source, for
 * the version of go-sockaddr. LANGUAGES_FILE names another file, for a larger run.
 *
 * REAL_CONSUL_1_16=... node --conditions=proconsul-source test/interop/languages/record.ts SOURCE [SEED [COUNT]]
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { seededRandom } from '../../../src/base/random.ts'
import { startAgentProcess } from '../../support/process.ts'
import { addressTemplateOf, INTERFACES } from './addresses.ts'
import { filterOf } from './filters.ts'
import { CLAIM_MAPPINGS, LOOKED_UP, PANICS, RECORDED, type Recording, TEMPLATE } from './recorded.ts'
import { templateOf } from './templates.ts'

const [, , source, seed = '1', count = '1000'] = process.argv
const TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${TOKEN}" } }`
const VARIABLES = ['name.full', 'name.prefix', 'name.suffix', 'agent.segment', 'match(1)', 'match(2)', 'match(3)']
const CLAIMS = ['value.a', 'value.a', 'value["b"]', 'value', 'list.a', 'list', 'value.a.b', 'other']
const FIELDS = [
  ...['ServiceID', 'ServiceName', 'ServicePort', 'ServiceTags', 'ServiceEnableTagOverride', 'ServiceWeights.Passing'],
  ...['ServiceMeta', 'ServiceMeta.a', 'ServiceMeta["a"]', 'ServiceMeta.absent', 'ServiceTaggedAddresses.lan.Port'],
  ...['ServiceID', 'ServiceProxy.Upstreams', 'ServiceProxy.Upstreams.LocalBindPort', 'ServiceWeights', 'Other'],
]
const INSTANCES = [
  { ID: 'a', Port: 80, Tags: ['v1', 'a'], Meta: { a: 'web' }, TaggedAddresses: { lan: { Address: 'a', Port: 80 } } },
  { ID: 'web', Port: 1, Tags: [''], Meta: { a: '', x: 'é' }, EnableTagOverride: true },
  { ID: 'a.b', Meta: { a: 'a b' }, Weights: { Passing: 80, Warning: 1 } },
  {
    ID: 'x',
    Port: 64,
    Meta: { a: '80' },
    Kind: 'connect-proxy',
    Proxy: {
      DestinationServiceName: 'db',
      Upstreams: [80, 81].map((n) => ({ DestinationName: `u${n}`, LocalBindPort: n })),
    },
  },
]

const random = seededRandom(Number(seed))
const generated = (make: () => string) => [...new Set(Array.from({ length: Number(count) }, make))]
const agent = await startAgentProcess(
  ['-dev', '-log-level=error', `-hcl=${ACL}`, '-grpc-tls-port=-1', '-bind=127.0.0.1'],
  {
    token: TOKEN,
    command: process.env.REAL_CONSUL_1_16!,
  },
)
const ask = (method: string, path: string, body?: object) =>
  agent.http(method, path, body && JSON.stringify(body), { 'X-Consul-Token': TOKEN })

async function template(text: string): Promise<string> {
  const created = await ask('POST', '/v1/query', { ...TEMPLATE, Service: { Service: 'web', Tags: [text] } })
  if (created.status !== 200) return created.body.replace('raft apply failed: failed compiling template: ', '')
  const found = await ask('GET', `/v1/query/${encodeURIComponent(LOOKED_UP)}/explain`).catch(() => undefined)
  await ask('DELETE', `/v1/query/${JSON.parse(created.body).ID}`)
  if (found === undefined || found.body.includes('panic')) return PANICS
  return found.status === 200 ? `= ${JSON.parse(found.body).Query.Service.Tags[0]}` : found.body
}

async function rule(fields: object): Promise<string> {
  const body = { AuthMethod: 'jwt', BindType: 'service', BindName: 'web', ...fields }
  const created = await ask('PUT', '/v1/acl/binding-rule', body)
  return created.status === 200 ? 'valid' : created.body
}

async function filter(text: string): Promise<string> {
  const found = await ask('GET', `/v1/catalog/service/web?filter=${encodeURIComponent(text)}`).catch(() => undefined)
  if (found === undefined || found.body.includes('panic')) return PANICS
  if (found.status !== 200) return found.body
  return `= ${(JSON.parse(found.body) as Recording['instances']).map(({ ServiceID }) => ServiceID)}`
}

async function answersTo(make: () => string, answer: (text: string) => Promise<string>) {
  const answers: [string, string][] = []
  for (const text of generated(make)) answers.push([text, await answer(text)])
  return answers
}

function addressAnswers(): [string, string][] {
  const Templates = generated(() => addressTemplateOf(random))
  const input = JSON.stringify({ Interfaces: INTERFACES, Templates })
  const output = execFileSync('go', ['run', join(import.meta.dirname, 'sockaddr.go')], { cwd: source, input })
  return (JSON.parse(output.toString()) as string[]).map((answer, i) => [Templates[i]!, answer])
}

try {
  const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' })
  const Config = { JWTValidationPubKeys: [key], ClaimMappings: CLAIM_MAPPINGS }
  assert.equal((await ask('PUT', '/v1/acl/auth-method', { Name: 'jwt', Type: 'jwt', Config })).status, 200)
  for (const each of INSTANCES) {
    const registration = { Node: 'n', Address: '192.0.2.1', Service: { Service: 'web', ...each } }
    assert.equal((await ask('PUT', '/v1/catalog/register', registration)).status, 200)
  }
  const recording: Recording = {
    instances: JSON.parse((await ask('GET', '/v1/catalog/service/web')).body),
    answers: {
      templates: await answersTo(() => templateOf(random, VARIABLES), template),
      'bind names': await answersTo(
        () => templateOf(random, ['value.a', 'value.b']),
        (BindName) => rule({ BindName }),
      ),
      selectors: await answersTo(
        () => filterOf(random, CLAIMS),
        (Selector) => rule({ Selector }),
      ),
      filters: await answersTo(() => filterOf(random, FIELDS), filter),
      'address templates': addressAnswers(),
    },
  }
  writeFileSync(RECORDED, brotliCompressSync(JSON.stringify(recording)))
} finally {
  await agent.kill()
}
