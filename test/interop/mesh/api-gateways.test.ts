/**
 * Compares the statuses and bindings that the API gateway controller settles on with those of Consul 1.16.4, after each
 * of a series of changes. With REAL_CONSUL_1_16 set, INTEROP_RECORD=1 rewrites the recording.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { selfSigned } from '../../support/certificates.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const RECORDED = new URL('../testdata/api-gateways-1.16.4.json.br', import.meta.url)
const KINDS = ['api-gateway', 'bound-api-gateway', 'http-route', 'tcp-route']
const POLL_MS = 10
const DEADLINE_MS = 30_000
/** Consul gives no sign that its controller is done. Only the recording waits for this long. */
const SETTLE_MS = 500

const { cert: Certificate, key: PrivateKey } = await selfSigned({ names: ['a.example.com'] })
const protocol = (Name: string, Protocol: string) => ({ Kind: 'service-defaults', Name, Protocol })
const gateway = (Name: string, ...Listeners: object[]) => ({ Kind: 'api-gateway', Name, Listeners })
const parent = (name: string) => ({ Name: name.split('/')[0], SectionName: name.split('/')[1] })
const services = (...names: string[]) => names.map((Name) => ({ Name }))
const http = (Name: string, parents: string[], to: string[], Hostnames?: string[]) => {
  return { Kind: 'http-route', Name, Parents: parents.map(parent), Rules: [{ Services: services(...to) }], Hostnames }
}
const tcp = (Name: string, parents: string[], to: string) => {
  return { Kind: 'tcp-route', Name, Parents: parents.map(parent), Services: services(to) }
}
const WEB = { Name: 'web', Port: 80, Protocol: 'http', Hostname: '*.example.com' }
const RAW = { Name: 'raw', Port: 81, Protocol: 'tcp' }
const SECURE = { Name: 'secure', Port: 443, Protocol: 'http', TLS: { Certificates: [{ Name: 'cert' }] } }

/** An entry to write, or `KIND/NAME` to delete. */
const CHANGES: (object | string)[] = [
  protocol('web', 'http'),
  protocol('api', 'http'),
  http('early', ['edge'], ['web']),
  gateway('edge', WEB, RAW),
  http('named', ['edge/web', 'nowhere'], ['web', 'api'], ['a.example.com', 'other.org']),
  http('other-host', ['edge/web'], ['web'], ['other.org']),
  http('wrong-listener', ['edge/raw', 'edge/none'], ['web']),
  http('wrong-protocol', ['edge'], ['web', 'db']),
  http('last-service-decides', ['edge'], ['db', 'web']),
  http('no-services', ['edge'], []),
  http('no-parents', [], ['web']),
  tcp('first', ['edge'], 'db'),
  tcp('second', ['edge/raw'], 'cache'),
  tcp('to-http', ['edge'], 'web'),
  'tcp-route/second',
  protocol('db', 'http'),
  gateway('edge', WEB, RAW, SECURE),
  { Kind: 'inline-certificate', Name: 'cert', Certificate, PrivateKey },
  http('one-of-two', ['edge'], ['web'], ['other.org']),
  gateway('inner', RAW),
  http('two-parents', ['edge/secure', 'inner'], ['api']),
  'inline-certificate/cert',
  gateway('edge', WEB),
  'http-route/named',
  'api-gateway/edge',
]

async function apply(agent: AgentProcess, change: object | string): Promise<void> {
  const { status, body } =
    typeof change === 'string'
      ? await agent.http('DELETE', `/v1/config/${change}`)
      : await agent.http('PUT', '/v1/config', JSON.stringify(change))
  assert.equal(status, 200, body)
}

/** All entries, without what depends on the time or order of the controller's writes. */
async function stateOf(agent: AgentProcess): Promise<unknown[]> {
  const lists = await Promise.all(KINDS.map((kind) => agent.http('GET', `/v1/config/${kind}`)))
  return lists.flatMap(({ body }) =>
    JSON.parse(body, (key, value: unknown) => {
      if (['CreateIndex', 'ModifyIndex', 'Hash'].includes(key)) return undefined
      if (key === 'LastTransitionTime') return typeof value
      // Consul leaves a service in the binding after its route was unbound. src/agent/server/leader tests this map.
      if (key === 'Services' && value !== null && !Array.isArray(value)) return undefined
      if (key !== 'Conditions' && key !== 'Routes') return value
      return ((value ?? []) as unknown[]).map((each) => JSON.stringify(each)).sort()
    }),
  )
}

interface Entry {
  Kind: string
  Listeners?: { Name: string; Routes?: string[] }[]
}

const lacksCertificate = (state: unknown[]) => JSON.stringify(state).includes('InvalidCertificates')

/**
 * An intended difference: while a certificate is missing, Consul unbinds all routes. We compare the gateways' statuses
 * then, and require that only the listener without a certificate has no routes.
 */
function comparable(state: unknown[], unbound?: string[]): unknown {
  if (!lacksCertificate(state)) return state
  const entries = state as Entry[]
  const listeners = entries.find(({ Kind }) => Kind === 'bound-api-gateway')?.Listeners ?? []
  return {
    gateways: entries.filter(({ Kind }) => Kind === 'api-gateway'),
    unbound: unbound ?? listeners.filter(({ Routes }) => !Routes?.length).map(({ Name }) => Name),
  }
}

async function record(command: string): Promise<void> {
  const agent = await startAgentProcess(['-dev', '-log-level=err', '-hcl=ports { grpc_tls = -1 }'], { command })
  try {
    const states: unknown[] = []
    for (const change of CHANGES) {
      await apply(agent, change)
      await delay(SETTLE_MS)
      states.push(await stateOf(agent))
    }
    writeFileSync(RECORDED, brotliCompressSync(JSON.stringify(states)))
  } finally {
    await agent.kill()
  }
}

test('statuses and bindings of API gateways settle as in Consul 1.16.4', async (t) => {
  const real = process.env.REAL_CONSUL_1_16
  if (real !== undefined && process.env.INTEROP_RECORD !== undefined) await record(real)
  const expected = JSON.parse(brotliDecompressSync(readFileSync(RECORDED)).toString()) as unknown[][]
  assert.equal(expected.length, CHANGES.length, 'the changes are not the recorded ones: record them again')
  const agent = await startAgentProcess(['-dev', '-log-level=err'])
  t.after(() => agent.kill())
  for (const [index, change] of CHANGES.entries()) {
    await apply(agent, change)
    const deadline = Date.now() + DEADLINE_MS
    // No tcp-route is accepted by then.
    const wanted = comparable(expected[index]!, [RAW.Name, SECURE.Name])
    while (!isDeepStrictEqual(comparable(await stateOf(agent)), wanted) && Date.now() < deadline) await delay(POLL_MS)
    assert.deepEqual(comparable(await stateOf(agent)), wanted, `after ${JSON.stringify(change)}`)
  }
})
