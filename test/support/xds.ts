/**
 * Golden files for the generator of Envoy's configuration. A case is written as a user would: config entries and
 * registrations, sent to a real agent, whose state the generator then reads. `RECORD=1` rewrites the files.
 */

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stringify } from 'yaml'
import { RPC_QUERIES, type Rpc, type RpcQueries } from '../../src/agent/mesh/proxycfg/queries.ts'
import { drain } from '../../src/base/slices.ts'
import { generate } from '../../src/core/xds/generate.ts'
import type { ProxyConfig, ProxyInput } from '../../src/core/xds/proxy.ts'
import type { Derivation, ProxyReader } from '../../src/core/xds/reader.ts'
import type { NodeService } from '../../src/model/catalog/catalog.ts'
import { ConsulError } from '../../src/model/errors.ts'
import { type Agent, startTestAgent } from '../../src/testing.ts'

const CLUSTER_ID = '11111111-2222-3333-4444-555555555555'
export const TRUST_DOMAIN = `${CLUSTER_ID}.consul`
export const NODE = 'node-1'

export interface MeshCase {
  /** Bodies of `PUT /v1/config`, written in order. */
  entries?: object[]
  /**
   * The `Service` fields of `PUT /v1/catalog/register`, on `NODE`. One with a `Node` key is the whole body instead.
   */
  services?: object[]
  /** The ID of the proxy among the services. */
  proxy: string
  input?: Partial<ProxyInput>
  /** Answers queries that one agent cannot, such as those to other datacenters; undefined leaves it to the agent. */
  answer?(query: string, args: Record<string, unknown>): unknown
  /** Runs after the writes, for example to await a controller. */
  prepare?(agent: Agent): Promise<void>
}

/** A proxy's resources, with the derivations resolved. Certificates and keys are placeholders. */
export interface Generated extends Pick<ProxyConfig, 'clusters' | 'listeners' | 'routes' | 'filters'> {
  endpoints: object[]
  secrets: object[]
  warnings: string[]
}

type QueryArgs = Record<string, unknown>

const PLACEHOLDERS: Record<string, (args: QueryArgs) => unknown> = {
  roots: () => ['ROOT\n'],
  leaf: ({ service, dnsNames = [] }) => ({
    CertPEM: `CERTIFICATE of ${[service, dnsNames].flat().join(' ')}\n`,
    PrivateKeyPEM: `KEY of ${service}\n`,
  }),
  exposedChecks: () => [],
  canRepresent: () => true,
}

const PENDING = Symbol('pending')

export async function generateFor(meshCase: MeshCase): Promise<Generated> {
  const agent = await startTestAgent({ config: { connect: { ca_config: { cluster_id: CLUSTER_ID } } } })
  try {
    await load(agent, meshCase)
    const results = new Map<string, unknown>()
    for (;;) {
      const missing = new Map<string, Promise<unknown>>()
      const warnings = new Set<string>()
      const read = (query: string, args: object): unknown => {
        const given = meshCase.answer?.(query, args as QueryArgs)
        if (given !== undefined) return given
        if (query in PLACEHOLDERS) return PLACEHOLDERS[query]!(args as QueryArgs)
        const key = JSON.stringify([query, args])
        if (results.has(key)) return results.get(key)
        if (!missing.has(key)) missing.set(key, fetchResult(agent, query, args))
        throw PENDING
      }
      const reader: ProxyReader = {
        read: read as ProxyReader['read'],
        entry: (kind, name) => read('entry', { kind, name }) as never,
        each: (items, fn) => [...items].map((item) => fn(item)),
        derive: (compute, args) => deepFreeze(compute(reader, args)),
        warn: (message) => void warnings.add(message),
      }
      try {
        const service = (read('nodeProxies', { node: NODE }) as Map<string, NodeService>).get(meshCase.proxy)
        assert.ok(service, `no proxy ${meshCase.proxy} on ${NODE}`)
        const {
          endpoints,
          secrets,
          upstreams: _,
          ...config
        } = drain(
          generate(reader, {
            service,
            nodeName: NODE,
            datacenter: 'dc1',
            domain: 'consul.',
            defaultAllow: false,
            ipv6: false,
            envoyVersion: '1.36.2',
            ...meshCase.input,
          }),
        )
        const resolve = (derivations: Map<string, Derivation<ProxyReader, object>>) =>
          [...derivations.values()].map(({ compute, args }) => compute(reader, args as never))
        return { ...config, endpoints: resolve(endpoints), secrets: resolve(secrets), warnings: [...warnings] }
      } catch (error) {
        if (error !== PENDING) throw error
      }
      for (const [key, result] of missing) results.set(key, await result)
    }
  } finally {
    await agent.stop()
  }
}

async function load(agent: Agent, { entries = [], services = [], prepare }: MeshCase): Promise<void> {
  const put = async (path: string, body: object) => {
    const response = await fetch(agent.http + path, { method: 'PUT', body: JSON.stringify(body) })
    const text = await response.text()
    assert.equal(response.status, 200, `${JSON.stringify(body)}: ${text}`)
  }
  await fetchResult(agent, 'trustDomain', {})
  for (const entry of entries) await put('/v1/config', entry)
  for (const Service of services) {
    await put('/v1/catalog/register', 'Node' in Service ? Service : { Node: NODE, Address: '10.0.0.1', Service })
  }
  await prepare?.(agent)
}

async function fetchResult(agent: Agent, query: string, queryArgs: object): Promise<unknown> {
  const { method, args, result, fallback } = RPC_QUERIES[query as keyof RpcQueries](queryArgs as never) as Rpc<unknown>
  if ((args.Datacenter || 'dc1') !== 'dc1') return fallback
  for (;;) {
    try {
      return deepFreeze(
        result(structuredClone(await agent.call(method, { ...args, Datacenter: 'dc1' } as never)) as never),
      )
    } catch (error) {
      if (error instanceof ConsulError && error.code === 'query-not-found') return fallback
      if (!String(error).includes('CA has not finished initializing')) throw error
      await new Promise((done) => setTimeout(done, 5))
    }
  }
}

/** Results are shared between proxies, so a generator that modifies one must fail its test. */
function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) return value
  for (const each of Object.values(value)) deepFreeze(each)
  return Object.freeze(value)
}

/**
 * Compares a value, such as the part of `Generated` that a case is about, with a YAML file. For brevity the file has
 * `TD` for the trust domain, no prefix in type URLs, no empty lists at the top level, and not the
 * `routedServices`, which Envoy does not get.
 */
export function assertGolden(file: URL, value: object): void {
  const parts = Array.isArray(value)
    ? value
    : Object.fromEntries(
        Object.entries(value).filter(
          ([name, part]) => name !== 'routedServices' && (!Array.isArray(part) || part.length > 0),
        ),
      )
  const text = stringify(parts, { aliasDuplicateObjects: false, lineWidth: 0 })
    .replaceAll(TRUST_DOMAIN, 'TD')
    .replaceAll(TRUST_DOMAIN.replace('.', '\\.'), 'TD')
    .replaceAll('type.googleapis.com/', '')
  const path = fileURLToPath(file)
  if (process.env.RECORD) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  assert.ok(existsSync(path), `${path} is missing: run the test with RECORD=1`)
  assert.equal(text, readFileSync(path, 'utf8'))
}
