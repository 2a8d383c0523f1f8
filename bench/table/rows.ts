/** The rows of the benchmark table: what each requests from whom, how its response is verified, and its target. */
import assert from 'node:assert/strict'
import { INSTANCES, KEY, nodeAddress, nodeName, PUT_KEYS, SERVICE, VALUE } from './data.ts'
import { EVERYDAY_ROWS, type EverydayRow } from './everyday/rows.ts'
import { MIXED_ROWS, type MixedRow } from './mixed/rows.ts'
import { addressesOf, jsonOf, probe } from './probe.ts'
import type { Cluster, Topology } from './topologies.ts'
import type { HttpWorkload, Response, Subject, Workload } from './workload.ts'

type HttpOperation = 'get' | 'consistent-get' | 'put' | 'health'
type DnsOperation = 'node' | 'service'

interface RowBase {
  id: string
  title: string
  /** Proconsul's figure divided by Consul's: a minimum for rates, a maximum for memory. */
  target: number
}

export type LoadRow = RowBase & {
  kind: 'load'
  topology: Topology
  /** Role of the agent that receives the load. */
  at: string
  /** In place of `CONNECTIONS`. */
  connections?: number
  /** The minimum for Proconsul's rate divided by etcd's. With it, etcd takes part in the alternating pairs. */
  etcdTarget?: number
} & ({ protocol: HttpWorkload['protocol']; operation: HttpOperation } | { protocol: 'dns'; operation: DnsOperation })

export interface MemoryRow extends RowBase {
  kind: 'memory'
  of: 'catalog' | 'idle-client'
}

export type Row = LoadRow | MemoryRow | EverydayRow | MixedRow

const CLIENT = { kind: 'load', topology: 'secured', at: 'client' } as const
const SERVER = { kind: 'load', topology: 'secured', at: 'server' } as const
const PLAIN = { kind: 'load', topology: 'plain', at: 'server' } as const
const THREE = { kind: 'load', topology: 'three', protocol: 'http/1.1' } as const
const LEADER = { kind: 'load', topology: 'three-wal', at: 'leader', protocol: 'http/1.1', etcdTarget: 1 } as const

// biome-ignore format: one row per line
export const ROWS: Row[] = [
  { ...CLIENT, id: 'client-dns', title: 'secured, client agent: DNS, 20 instances', protocol: 'dns', operation: 'service', target: 10 },
  { ...CLIENT, id: 'client-health', title: 'secured, client agent, HTTP/2: health, 20 instances', protocol: 'h2', operation: 'health', target: 8 },
  { ...CLIENT, id: 'client-get', title: 'secured, client agent, HTTP/2: KV get', protocol: 'h2', operation: 'get', target: 2 },
  { ...SERVER, id: 'server-get-h2', title: 'secured, server, HTTP/2: KV get', protocol: 'h2', operation: 'get', target: 2 },
  { ...SERVER, id: 'server-get-h1', title: 'secured, server, HTTP/1.1: KV get', protocol: 'http/1.1', operation: 'get', target: 2 },
  { ...SERVER, id: 'server-put-h2', title: 'secured, server, HTTP/2: KV put', protocol: 'h2', operation: 'put', target: 2 },
  { ...PLAIN, id: 'plain-get', title: 'plain: KV get', protocol: 'http/1.1', operation: 'get', target: 3 },
  { ...PLAIN, id: 'plain-dns-node', title: 'plain: DNS, node', protocol: 'dns', operation: 'node', target: 2 },
  { ...PLAIN, id: 'plain-dns-service', title: 'plain: DNS, 20 instances', protocol: 'dns', operation: 'service', target: 6 },
  { ...THREE, id: 'three-put', title: 'three servers: KV put', at: 'leader', operation: 'put', target: 2.5 },
  { ...THREE, id: 'three-get', title: 'three servers: KV get at a follower', at: 'follower-1', operation: 'get', target: 4 },
  { ...LEADER, id: 'leader-64-get', title: '64 connections to the leader: consistent KV get', connections: 64, operation: 'consistent-get', target: 1 },
  { ...LEADER, id: 'leader-64-put', title: '64 connections to the leader: KV put', connections: 64, operation: 'put', target: 1 },
  { ...LEADER, id: 'leader-1-get', title: 'one connection to the leader: consistent KV get', connections: 1, operation: 'consistent-get', target: 1 },
  { ...LEADER, id: 'leader-1-put', title: 'one connection to the leader: KV put', connections: 1, operation: 'put', target: 1 },
  { kind: 'memory', id: 'memory-catalog', title: 'memory of a server with 10,000 instances', of: 'catalog', target: 0.45 },
  { kind: 'memory', id: 'memory-client', title: 'memory of an idle client agent', of: 'idle-client', target: 1 },
  ...EVERYDAY_ROWS,
  ...MIXED_ROWS,
]

/** @param list comma-separated IDs, or the first words of several: "client" selects all `client-` rows */
export function selectRows(list: string | undefined): Row[] {
  if (list === undefined) return ROWS
  const names = list.split(',')
  const isGroup = (name: string) => !ROWS.some(({ id }) => id === name)
  const matches = ({ id }: Row, name: string) => (isGroup(name) ? id.startsWith(`${name}-`) : id === name)
  const unknown = names.find((name) => !ROWS.some((row) => matches(row, name)))
  if (unknown !== undefined) throw new Error(`no row is named "${unknown}": --help lists the rows`)
  return ROWS.filter((row) => names.some((name) => matches(row, name)))
}

/**
 * What Consul's Go client sends with every request. Responses of 1,400 bytes or more are therefore compressed. The user
 * agent differs, because a server may ask Go's client to reconnect, which `h2load` cannot do.
 */
const GO_HEADERS = { 'user-agent': 'proconsul-bench/2.0', 'accept-encoding': 'gzip' }

const REQUESTS: Record<HttpOperation, Pick<HttpWorkload, 'method' | 'paths' | 'body'>> = {
  get: { method: 'GET', paths: [`/v1/kv/${KEY}`] },
  'consistent-get': { method: 'GET', paths: [`/v1/kv/${KEY}?consistent`] },
  put: { method: 'PUT', paths: PUT_KEYS.map((key) => `/v1/kv/${key}`), body: Buffer.from(VALUE) },
  health: { method: 'GET', paths: [`/v1/health/service/${SERVICE}`] },
}

const NAMES: Record<DnsOperation, string> = { node: `${nodeName(0)}.node.consul`, service: `${SERVICE}.service.consul` }

const ADDRESSES = Array.from({ length: INSTANCES }, (_, node) => nodeAddress(node)).sort()
/** The default of `dns_config.udp_answer_limit`. */
const UDP_ANSWERS = 3

const VERIFIERS: Record<HttpOperation | DnsOperation, (response: Response) => void> = {
  get: (response) => assert.equal((jsonOf(response) as { Value: string }[])[0]?.Value, btoa(VALUE)),
  'consistent-get': (response) => VERIFIERS.get(response),
  put: (response) => assert.equal(jsonOf(response), true),
  health(response) {
    const entries = jsonOf(response) as { Node: { Address: string } }[]
    assert.deepEqual(entries.map(({ Node }) => Node.Address).sort(), ADDRESSES)
  },
  node: (response) => assert.deepEqual(addressesOf(response), [nodeAddress(0)]),
  service: (response) => assert.equal(addressesOf(response).filter((ip) => ADDRESSES.includes(ip)).length, UDP_ANSWERS),
}

export function subjectOf(row: LoadRow, { agents, token }: Cluster): Subject {
  const loaded = agents.find(({ role }) => role === row.at)!
  const { ports } = loaded
  const workload: Workload =
    row.protocol === 'dns'
      ? { protocol: 'dns', port: ports.dns, names: [NAMES[row.operation]] }
      : {
          protocol: row.protocol,
          origin: token === undefined ? `http://127.0.0.1:${ports.http}` : `https://127.0.0.1:${ports.https}`,
          ...REQUESTS[row.operation],
          connections: row.connections,
          usesH2load: row.etcdTarget !== undefined,
          headers: {
            ...(row.protocol === 'h2' && GO_HEADERS),
            ...(row.protocol === 'h2' && row.operation === 'put' && { 'content-type': 'application/octet-stream' }),
            ...(token !== undefined && { 'x-consul-token': token }),
          },
        }
  async function verify(): Promise<Response> {
    const response = await probe(workload)
    VERIFIERS[row.operation](response)
    return response
  }
  return { workload, processes: agents, loaded, verify }
}
