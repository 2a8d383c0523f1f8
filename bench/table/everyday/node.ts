/**
 * An ordinary node: a client agent with local checks in front of three servers, and the requests of its applications.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomInt, randomUUID } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import dnsPacket from 'dns-packet'
import type { Disposables } from '../../../src/base/disposables.ts'
import type { Agent, Product } from '../agents.ts'
import { nodeAddress, VALUE } from '../data.ts'
import { startSecuredFloor } from '../floor/cluster.ts'
import { keyName, keyValue, nodesOf, range, storeMixedData } from '../mixed/data.ts'
import { dnsName } from '../mixed/requests.ts'
import { usesLeader } from '../own-server.ts'
import { addressesOf } from '../probe.ts'
import type { Process } from '../processes.ts'
import { TimedHttp } from '../timed-http.ts'
import { startClient, startProductionServers } from '../topologies.ts'
import type { Request } from './rows.ts'

export const SERVICES = 100
export const KEYS = 100
export const LOCAL_CHECKS = 20
const CHECK_INTERVAL_MS = 10_000
export const CHECK_INTERVAL = `${CHECK_INTERVAL_MS / 1000}s`
const TIMEOUT_MS = 10_000

export interface EverydayNode {
  client: Process
  servers: Process[]
  /** Each sends one request for a random name, and throws unless the response is right. @returns its time in ms */
  send: Record<Request, () => Promise<number>>
  /** Moves the leadership if the client agent's own server has it. */
  useFollower(): Promise<void>
}

export async function startNode(disposables: Disposables, product: Product): Promise<EverydayNode> {
  const { agents: servers, security } = await startProductionServers(disposables, product)
  await storeMixedData(servers[0]!, { services: SERVICES, keys: KEYS })
  const client = await startClient(
    disposables,
    product,
    servers[0]!,
    'client',
    security.client,
    security.managementToken,
  )
  await registerLocalChecks(disposables, client)
  const http = new TimedHttp(client.ports.https, security.token)
  disposables.defer(() => http.close())
  const send = { dns: () => lookUp(client), get: () => get(http), put: () => put(http) }
  async function useFollower(): Promise<void> {
    if (!(await usesLeader(client, security.token))) return
    await client.api('POST', '/v1/operator/raft/transfer-leader')
    // Consul may serve a request before the transfer takes effect, and then none for ten seconds.
    await client.until('a new leader', async () => {
      if (await usesLeader(client, security.token)) return false
      await put(http)
      await get(http)
      return true
    })
  }
  return { client, servers, send, useFollower }
}

/** The floor gets the same requests. Its responses mean nothing, and are not verified. */
export async function startFloorNode(disposables: Disposables): Promise<EverydayNode> {
  const checks = { port: await startCheckTarget(disposables), intervalMs: CHECK_INTERVAL_MS / LOCAL_CHECKS }
  const { client, servers } = await startSecuredFloor(disposables, checks)
  const http = new TimedHttp(client.port, randomUUID())
  disposables.defer(() => http.close())
  let previous = Promise.resolve(0)
  const inTurn = (method: 'GET' | 'PUT', body?: string) => () => {
    previous = previous.then(async () => (await http.send(method, `/v1/kv/${keyName(0)}`, body)).ms)
    return previous
  }
  const send = { dns: async () => (await sendQuery(client.port, 0)).ms, get: inTurn('GET'), put: inTurn('PUT', VALUE) }
  return { client, servers, send, async useFollower() {} }
}

/** @returns its port */
async function startCheckTarget(disposables: Disposables): Promise<number> {
  const target = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1')
  disposables.defer(() => void target.close())
  await once(target, 'listening')
  return (target.address() as AddressInfo).port
}

async function registerLocalChecks(disposables: Disposables, client: Agent): Promise<void> {
  const Port = await startCheckTarget(disposables)
  for (const i of range(LOCAL_CHECKS)) {
    const Check = { HTTP: `http://127.0.0.1:${Port}/health`, Interval: CHECK_INTERVAL }
    await client.api('PUT', '/v1/agent/service/register', { Name: `local-${i}`, Port, Check })
  }
}

async function lookUp({ ports }: Agent): Promise<number> {
  const service = randomInt(SERVICES)
  const { ms, bytes } = await sendQuery(ports.dns, service)
  const [addresses, expected] = [addressesOf({ headers: {}, bytes }), nodesOf(service).map(nodeAddress)]
  const isRight = addresses.length > 0 && addresses.every((address) => expected.includes(address))
  assert.ok(isRight, `${dnsName(service)}: got [${addresses}], expected some of [${expected}]`)
  return ms
}

async function sendQuery(port: number, service: number): Promise<{ ms: number; bytes: Buffer }> {
  const questions = [{ type: 'A' as const, name: dnsName(service) }]
  const query = dnsPacket.encode({ id: randomInt(2 ** 16), flags: dnsPacket.RECURSION_DESIRED, questions })
  const socket = createSocket('udp4')
  try {
    socket.connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return await exchange(socket, query)
  } finally {
    socket.close()
  }
}

async function exchange(socket: Socket, query: Buffer): Promise<{ ms: number; bytes: Buffer }> {
  let arrivedAt = 0
  socket.once('message', () => {
    arrivedAt = performance.now()
  })
  const answer = once(socket, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) })
  const sentAt = performance.now()
  socket.send(query)
  const [bytes] = (await answer) as [Buffer]
  return { ms: arrivedAt - sentAt, bytes }
}

export async function get(http: TimedHttp): Promise<number> {
  const key = randomInt(KEYS)
  const { ms, body } = await http.send('GET', `/v1/kv/${keyName(key)}`)
  assert.ok(body.includes(btoa(keyValue(key))), `${keyName(key)}: wrong value`)
  return ms
}

export async function put(http: TimedHttp): Promise<number> {
  const { ms, body } = await http.send('PUT', `/v1/kv/bench/put/${randomInt(KEYS)}`, randomBytes(32).toString('hex'))
  assert.equal(body.trim(), 'true')
  return ms
}
