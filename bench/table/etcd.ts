/**
 * Runs etcd in the benchmark's topologies, for comparison in the KV rows: linearizable gets and durable puts over gRPC.
 * h2load sends one fixed body, so all puts go to one key.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import type { Disposables } from '../../src/base/disposables.ts'
import { selfSigned, serverNames, writeAll } from '../../test/support/certificates.ts'
import { pickPorts } from '../../test/support/ports.ts'
import { makeDataFolder } from './agents.ts'
import { KEY, PUT_KEYS, VALUE } from './data.ts'
import { jsonOf, probe } from './probe.ts'
import { type Process, startProcess } from './processes.ts'
import type { LoadRow } from './rows.ts'
import { parseGrpcFailures } from './tool-output.ts'
import type { Topology } from './topologies.ts'
import { CONNECTIONS, type HttpWorkload, type Response, type Subject } from './workload.ts'

interface Member extends Process {
  origin: string
}

export interface EtcdCluster {
  /** The first is the leader. */
  members: Member[]
  token?: string
}

/** etcd has nothing like a client agent. */
export function hasEtcdEquivalent({ operation, at }: LoadRow): boolean {
  return ['get', 'consistent-get', 'put'].includes(operation) && at !== 'client'
}

/** In the secured topology, etcd has TLS, authentication, and a user with a role. */
export async function startEtcd(disposables: Disposables, command: string, topology: Topology): Promise<EtcdCluster> {
  const size = topology.startsWith('three') ? 3 : 1
  const folder = makeDataFolder(disposables)
  const ports = await pickPorts(2 * size)
  const peers = ports.slice(size).map((port) => `http://127.0.0.1:${port}`)
  const tls = topology === 'secured' ? writeAll(folder, await selfSigned(serverNames())) : undefined
  const members = peers.map((peer, i): Member => {
    const origin = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${ports[i]}`
    const flags = {
      name: `etcd-${i}`,
      'data-dir': join(folder, String(i)),
      'listen-client-urls': origin,
      'advertise-client-urls': origin,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': peers.map((url, at) => `etcd-${at}=${url}`).join(','),
      logger: 'zap',
      'log-level': 'error',
      ...(tls !== undefined && { 'cert-file': tls.cert, 'key-file': tls.key }),
    }
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    return { ...startProcess(disposables, flags.name, [command, ...args]), origin }
  })

  const store = (member: Member) => call(member, 'kv/put', { key: btoa(KEY), value: btoa(VALUE) })
  for (const member of members) await member.until('a leader', () => store(member).then(() => true))
  const { leader } = await call<{ leader: string }>(members[0]!, 'maintenance/status', {})
  const ids = await Promise.all(members.map(async (member) => (await store(member)).header.member_id))
  members.unshift(...members.splice(ids.indexOf(leader), 1))
  return { members, token: tls === undefined ? undefined : await enableAuthentication(members[0]!) }
}

/** @returns the token of an ordinary user */
async function enableAuthentication(member: Member): Promise<string> {
  const password = randomUUID()
  for (const name of ['root', 'application']) {
    await call(member, 'auth/user/add', { name, password })
    await call(member, 'auth/role/add', { name })
    await call(member, 'auth/user/grant', { user: name, role: name })
  }
  const perm = { permType: 'READWRITE', key: btoa('bench/'), range_end: btoa('bench0') }
  await call(member, 'auth/role/grant', { name: 'application', perm })
  await call(member, 'auth/enable', {})
  return (await call<{ token: string }>(member, 'auth/authenticate', { name: 'application', password })).token
}

export function etcdSubjectOf(
  { operation, at, connections = CONNECTIONS }: LoadRow,
  { members, token }: EtcdCluster,
): Subject {
  const loaded = members[at.startsWith('follower') ? 1 : 0]!
  const [method, fields] = operation === 'put' ? ['Put', [PUT_KEYS[0]!, VALUE]] : ['Range', [KEY]]
  const workload: HttpWorkload = {
    protocol: 'h2',
    origin: loaded.origin,
    method: 'POST',
    paths: [`/etcdserverpb.KV/${method}`],
    headers: { 'content-type': 'application/grpc', te: 'trailers', ...(token !== undefined && { token }) },
    connections,
    body: grpcMessage(fields),
  }
  let failedBefore: number | undefined
  async function verify(): Promise<Response> {
    const response = await probe(workload)
    assert.equal(response.headers['grpc-status'], '0', `etcd: ${response.headers['grpc-message']}`)
    if (operation !== 'put') assert.ok(response.bytes.includes(VALUE), 'etcd returned another value')
    // gRPC reports errors in trailers, which h2load ignores. The calls that are in flight when a run ends may fail.
    const metrics = await probe({
      protocol: 'http/1.1',
      origin: loaded.origin,
      method: 'GET',
      paths: ['/metrics'],
      headers: {},
    })
    const failed = parseGrpcFailures(String(metrics.bytes), method)
    assert.ok(failed - (failedBefore ?? failed) <= connections, `etcd: calls of ${method} failed`)
    failedBefore = failed
    return response
  }
  return { workload, processes: members, loaded, verify }
}

/** Encodes strings of less than 128 bytes as the protobuf fields 1, 2 and so on, behind gRPC's prefix. */
function grpcMessage(fields: string[]): Buffer {
  const message = fields.flatMap((text, i) => [((i + 1) << 3) | 2, text.length, ...Buffer.from(text)])
  return Buffer.from([0, 0, 0, 0, message.length, ...message])
}

/** Calls etcd's JSON gateway. */
async function call<T = { header: { member_id: string } }>(
  { origin }: Member,
  path: string,
  request: object,
): Promise<T> {
  const body = Buffer.from(JSON.stringify(request))
  return jsonOf(
    await probe({ protocol: 'http/1.1', origin, method: 'POST', paths: [`/v3/${path}`], headers: {}, body }),
  ) as T
}
