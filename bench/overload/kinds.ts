/** The kinds of load: what each needs stored, and its requests. */
import { randomUUID } from 'node:crypto'
import { writeAll } from '../agentless/cluster.ts'
import { AUTH_METHOD, BINDING_RULE, JWT_PARTS, signedJwt } from '../cost/jwt.ts'
import type { Cluster } from './cluster.ts'

export interface Request {
  method: 'GET' | 'PUT' | 'POST'
  path: string
  body?: string | Uint8Array
  /** Replaces the tenant's; "" sends none. */
  token?: string
  /** Replaces that of the phase. */
  timeoutMs?: number
}

export interface Kind {
  title: string
  /** Each request has a new TLS connection to the leader. */
  connects?: true
  /** The load is a closed loop on HTTP/2 connections to the leader, which the modest tenant uses too. */
  multiplexed?: { connections: number; streams: number }
  /** For the capacity, if fewer than usual saturate the servers. */
  concurrency?: number
  /** @returns what `request` needs to know */
  prepare?(cluster: Cluster): Promise<string | undefined>
  /** @param n differs for each request of a cluster */
  request(n: number, prepared: string): Request
}

const VALUE = 'x'.repeat(100)
const base64 = (text: string) => Buffer.from(text).toString('base64')
const sets = (prefix: string, count: number, value: string) =>
  Array.from({ length: count }, (_, i) => ({ KV: { Verb: 'set', Key: `${prefix}${i}`, Value: base64(value) } }))
const TRANSACTION = Buffer.from(JSON.stringify(sets('heavy/txn/', 64, 'x'.repeat(1024))))
const put = (path: string, body: object): Request => ({ method: 'PUT', path, body: JSON.stringify(body) })

const INTENTIONS = Buffer.from(
  JSON.stringify({
    Kind: 'service-intentions',
    Name: 'heavy',
    Sources: Array.from({ length: 5000 }, (_, i) => ({ Name: `source-${i}`, Action: 'deny' })),
  }),
)

/**
 * Mostly reads without a token. The rest has invented tokens, and claims to be urgent. One request in 47 is cancelled.
 */
function hostileRequest(n: number): Request {
  const timeoutMs = n % 47 === 0 ? 400 : 15_000
  if (n % 100 === 1) return { method: 'PUT', path: '/v1/config', body: INTENTIONS, token: randomUUID(), timeoutMs }
  if (n % 5 === 0) return { method: 'GET', path: '/v1/kv/heavy/key?consistent', token: randomUUID(), timeoutMs }
  return { method: 'GET', path: '/v1/catalog/nodes', token: '', timeoutMs }
}

const get: Kind = {
  title: 'KV get',
  prepare: async ({ servers }) => void (await servers[0]!.api('PUT', '/v1/kv/heavy/key', VALUE)),
  request: () => ({ method: 'GET', path: '/v1/kv/heavy/key' }),
}

export const KINDS: Record<string, Kind> = {
  get,
  list: {
    title: 'KV list of 5,000 keys',
    concurrency: 4,
    async prepare({ servers }) {
      await writeAll(100 * 20, (n) => servers[0]!.api('PUT', '/v1/txn', sets(`heavy/${n % 20}/${n}/`, 50, VALUE)))
      return undefined
    },
    request: (n) => ({ method: 'GET', path: `/v1/kv/heavy/${n % 20}/?recurse` }),
  },
  filter: {
    title: 'filter over 30,000 checks',
    concurrency: 4,
    async prepare({ servers }) {
      const Checks = Array.from({ length: 50 }, (_, i) => ({ CheckID: `c${i}`, Name: `c${i}`, Status: 'passing' }))
      const register = (Node: string) => ({ Node, Address: '10.0.0.1', Checks })
      await writeAll(600, (n) => servers[0]!.api('PUT', '/v1/catalog/register', register(`heavy-${n}`)))
      return undefined
    },
    request: (n) => ({ method: 'GET', path: `/v1/health/state/any?filter=Notes==n${n}` }),
  },
  put: { title: 'KV put', request: (n) => ({ method: 'PUT', path: `/v1/kv/heavy/${n % 1000}`, body: `${VALUE}${n}` }) },
  txn: {
    title: 'transaction of 64 × 1 KiB',
    concurrency: 8,
    request: () => ({ method: 'PUT', path: '/v1/txn', body: TRANSACTION }),
  },
  register: {
    title: 'catalog registration',
    request: (n) =>
      put('/v1/catalog/register', {
        Node: `heavy-${n % 1000}`,
        Address: '10.0.0.1',
        Service: { Service: `heavy-${n % 100}`, Meta: { n: String(n) } },
      }),
  },
  token: { title: 'new token', request: () => put('/v1/acl/token', { Policies: [{ Name: 'modest' }] }) },
  config: {
    title: 'config entry',
    request: (n) => put('/v1/config', { Kind: 'service-defaults', Name: `heavy-${n % 100}`, Meta: { n: String(n) } }),
  },
  login: {
    title: 'JWT login',
    async prepare({ servers }) {
      await servers[0]!.api('PUT', '/v1/acl/auth-method', AUTH_METHOD)
      await servers[0]!.api('PUT', '/v1/acl/binding-rule', BINDING_RULE)
      return JSON.stringify({ AuthMethod: AUTH_METHOD.Name, BearerToken: signedJwt(JWT_PARTS) })
    },
    request: (_, body) => ({ method: 'POST', path: '/v1/acl/login', body, token: '' }),
  },
  renew: {
    title: 'session renewal',
    prepare: async ({ heavy }) =>
      (await heavy.agent.api<{ ID: string }>('PUT', '/v1/session/create', { TTL: '600s', NodeChecks: [] })).ID,
    request: (_, id) => ({ method: 'PUT', path: `/v1/session/renew/${id}` }),
  },
  connect: { ...get, title: 'KV get on a new TLS connection', connects: true },
  hostile: {
    title: 'no token and invented ones, over HTTP/2',
    multiplexed: { connections: 60, streams: 240 },
    request: hostileRequest,
  },
}
