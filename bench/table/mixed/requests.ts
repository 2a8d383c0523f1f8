/** The request loads of the mixed rows. A tool generates each, while this process verifies responses of its own. */
import assert from 'node:assert/strict'
import { randomBytes, randomInt } from 'node:crypto'
import type { Agent } from '../agents.ts'
import { nodeAddress } from '../data.ts'
import { generateCountedLoad } from '../generators.ts'
import { addressesOf, probe } from '../probe.ts'
import type { LoadOutcome, Workload } from '../workload.ts'
import {
  atRate,
  type HealthChanges,
  type HealthEntry,
  isPassing,
  KEYS,
  keyName,
  keyValue,
  nodesOf,
  range,
  SERVICES,
  serviceName,
  versionOf,
} from './data.ts'
import type { Request } from './rows.ts'

export interface Target {
  client: Agent
  /** The application's. */
  token: string
  changes: HealthChanges
}

export const LARGE_KEYS = 200
export const LARGE_BYTES = 100_000
const TXN_KEYS = 50
const TXN_GROUPS = 200
/** The default of `dns_config.udp_answer_limit`. */
const UDP_ANSWERS = 3
/** DNS reads are stale. An answer is wrong if it ignores a change of this age. */
const DNS_LAG_MS_MAX = 2000

export const dnsName = (service: number) => `${serviceName(service)}.service.consul`
export const healthPath = (service: number) => `/v1/health/service/${serviceName(service)}`

const VERIFIERS: Record<Request, { perSecond: number; verify(target: Target): Promise<void> }> = {
  dns: { perSecond: 20, verify: verifyDns },
  health: { perSecond: 20, verify: verifyHealth },
  get: { perSecond: 20, verify: verifyGet },
  put: { perSecond: 1, verify: verifyPut },
  txn: { perSecond: 1, verify: verifyTxn },
}

/** @param hasChanges whether the health changes run beside the load */
export async function generateRequests(
  request: Request,
  target: Target,
  seconds: number,
  hasChanges = true,
): Promise<LoadOutcome> {
  const { perSecond, verify } = VERIFIERS[request]
  const wrong: string[] = []
  let [verified, failed] = [0, 0]
  const count = (error?: unknown) => {
    if (error instanceof assert.AssertionError) wrong.push(error.message)
    if (error === undefined || error instanceof assert.AssertionError) verified += 1
    else failed += 1
  }
  const [result] = await Promise.all([
    generateCountedLoad(workloadOf(request, target.client.ports, target.token), seconds),
    hasChanges && target.changes.run(seconds),
    atRate(perSecond, seconds, () => verify(target).then(() => count(), count)),
  ])
  return { ...result, failed: (result.failed ?? 0) + failed, verified, wrong }
}

export function workloadOf(request: Request, ports: { dns: number; https: number }, token: string): Workload {
  if (request === 'dns') return { protocol: 'dns', port: ports.dns, names: range(SERVICES).map(dnsName) }
  const origin = `https://127.0.0.1:${ports.https}`
  const http = { protocol: 'http/1.1', origin, headers: { 'x-consul-token': token }, random: true } as const
  if (request === 'health') return { ...http, method: 'GET', paths: range(SERVICES).map(healthPath) }
  if (request === 'get') return { ...http, method: 'GET', paths: range(KEYS).map((key) => `/v1/kv/${keyName(key)}`) }
  // The flags alternate, since both products skip a write that changes nothing.
  if (request === 'txn') {
    const bodies = [0, 1].flatMap((flags) => range(TXN_GROUPS).map((group) => txnOf(`bench/txn/${group}`, flags)))
    return { ...http, random: false, method: 'PUT', paths: ['/v1/txn'], bodies }
  }
  const paths = [0, 1].flatMap((flags) => range(LARGE_KEYS).map((key) => `/v1/kv/bench/large/${key}?flags=${flags}`))
  return { ...http, random: false, method: 'PUT', paths, body: randomBytes(LARGE_BYTES) }
}

function txnOf(prefix: string, Flags: number): string {
  const set = (key: number) => ({ KV: { Verb: 'set', Key: `${prefix}/${key}`, Value: btoa(keyValue(key)), Flags } })
  return JSON.stringify(range(TXN_KEYS).map(set))
}

async function verifyDns({ client, changes }: Target): Promise<void> {
  const service = randomInt(SERVICES)
  const sentAt = performance.now()
  const addresses = addressesOf(await probe({ protocol: 'dns', port: client.ports.dns, names: [dnsName(service)] }))
  const isDown = changes.changedAt[service]! < sentAt - DNS_LAG_MS_MAX && !isPassing(changes.versions[service]!)
  const healthy = nodesOf(service)
    .slice(isDown ? 1 : 0)
    .map(nodeAddress)
  const isRight = new Set(addresses).size === UDP_ANSWERS && addresses.every((address) => healthy.includes(address))
  assert.ok(isRight, `${dnsName(service)}: got [${addresses}], expected ${UDP_ANSWERS} of [${healthy}]`)
}

async function verifyHealth({ client, token, changes }: Target): Promise<void> {
  const service = randomInt(SERVICES)
  const acknowledged = changes.versions[service]!
  const entries = await client.api<HealthEntry[]>('GET', healthPath(service), undefined, token)
  assert.ok(hasInstancesOf(service, entries), `${serviceName(service)}: wrong instances`)
  assert.ok(versionOf(entries) >= acknowledged, `${serviceName(service)}: an acknowledged change is missing`)
}

export function hasInstancesOf(service: number, entries: HealthEntry[]): boolean {
  const found = entries.map(({ Node, Service }) => `${Service.Service} ${Node.Address}`)
  const expected = nodesOf(service).map((node) => `${serviceName(service)} ${nodeAddress(node)}`)
  return found.sort().join() === expected.sort().join()
}

function verifyGet(target: Target): Promise<void> {
  const key = randomInt(KEYS)
  return expectValue(target, keyName(key), keyValue(key))
}

async function verifyPut(target: Target): Promise<void> {
  const value = randomBytes(LARGE_BYTES / 2).toString('hex')
  const key = `bench/verified/${value.slice(0, 8)}`
  await target.client.api('PUT', `/v1/kv/${key}`, value, target.token)
  await expectValue(target, key, value)
}

async function verifyTxn(target: Target): Promise<void> {
  const [prefix, key] = [`bench/verified/${randomBytes(4).toString('hex')}`, randomInt(TXN_KEYS)]
  await target.client.api('PUT', '/v1/txn', txnOf(prefix, 0), target.token)
  await expectValue(target, `${prefix}/${key}`, keyValue(key))
}

async function expectValue({ client, token }: Target, key: string, value: string): Promise<void> {
  const [entry] = await client.api<{ Value: string }[]>('GET', `/v1/kv/${key}`, undefined, token)
  assert.ok(entry?.Value === btoa(value), `${key}: wrong value`)
}
