/** The catalog and keys of the mixed load, and the health changes that run beside every measurement. */
import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Agent } from '../agents.ts'
import { nodeAddress, nodeName } from '../data.ts'

export const SERVICES = 2000
export const INSTANCES = 5
export const KEYS = 50_000
export const CHANGES_PER_SECOND = 50
const NODES = 1000
const OPERATIONS_PER_TXN = 64
const WRITERS = 4

export const range = (length: number) => Array.from({ length }, (_, i) => i)
export const serviceName = (service: number) => `service-${service}`
export const keyName = (key: number) => `bench/keys/${key}`
export const keyValue = (key: number) => `${key} `.padEnd(64, 'x')
/** The nodes of a service's instances. The health of the first one changes. */
export const nodesOf = (service: number) => range(INSTANCES).map((i) => (service + (i * NODES) / INSTANCES) % NODES)

/** The check of an instance after so many changes. */
function checkOf(service: number, node: number, version: number): object {
  const name = serviceName(service)
  return {
    Node: nodeName(node),
    CheckID: `${name}-alive`,
    Name: 'alive',
    ServiceID: name,
    Status: isPassing(version) ? 'passing' : 'critical',
    Output: `HTTP GET: version ${version}`,
  }
}

export const isPassing = (version: number) => version % 2 === 0

export interface HealthEntry {
  Node: { Address: string }
  Service: { Service: string }
  Checks: { Output: string }[]
}

/** The number of changes that a service's health shows. */
export function versionOf(entries: HealthEntry[]): number {
  return Math.max(...entries.flatMap(({ Checks }) => Checks.map(({ Output }) => Number(Output.split(' ').at(-1)))))
}

export async function storeMixedData(agent: Agent, size = { services: SERVICES, keys: KEYS }): Promise<void> {
  const instances = range(size.services).flatMap((service) => nodesOf(service).map((node) => ({ service, node })))
  const nodes = [...new Set(instances.map(({ node }) => node))].map((node) => ({
    Node: nodeName(node),
    Address: nodeAddress(node),
  }))
  const services = instances.map(({ service, node }) => {
    const name = serviceName(service)
    const Service = { ID: name, Service: name, Tags: ['v1', 'eu'], Port: 8000, Meta: { version: '1.2.3' } }
    return { Service: { Verb: 'set', Node: nodeName(node), Service } }
  })
  await transact(
    agent,
    nodes.map((Node) => ({ Node: { Verb: 'set', Node } })),
  )
  await transact(agent, services)
  await transact(
    agent,
    instances.map(({ service, node }) => ({ Check: { Verb: 'set', Check: checkOf(service, node, 0) } })),
  )
  await transact(
    agent,
    range(size.keys).map((key) => ({ KV: { Verb: 'set', Key: keyName(key), Value: btoa(keyValue(key)) } })),
  )
}

async function transact(agent: Agent, operations: object[]): Promise<void> {
  const write = async () => {
    while (operations.length > 0) await agent.api('PUT', '/v1/txn', operations.splice(0, OPERATIONS_PER_TXN))
  }
  await Promise.all(range(WRITERS).map(write))
}

/** Calls `action` at a fixed rate, without waiting for earlier calls. Resolves when all have ended. */
export async function atRate(perSecond: number, seconds: number, action: (i: number) => Promise<void>): Promise<void> {
  const start = performance.now()
  const calls = range(perSecond * seconds).map(async (i) => {
    await sleep(Math.max(0, start + (i * 1000) / perSecond - performance.now()))
    await action(i)
  })
  await Promise.all(calls)
}

/** Flips the health of random services, and knows what a read of each must show. */
export class HealthChanges {
  /** For each service, the number of acknowledged changes. */
  readonly versions = range(SERVICES).map(() => 0)
  /** For each service, when its last change was acknowledged; infinite while one is in flight. */
  readonly changedAt = range(SERVICES).map(() => Number.NEGATIVE_INFINITY)
  /** For each service, when its last change was sent. */
  readonly sentAt = range(SERVICES).map(() => Number.NEGATIVE_INFINITY)
  readonly #leader: Agent

  constructor(leader: Agent) {
    this.#leader = leader
  }

  run(seconds: number): Promise<void> {
    return atRate(CHANGES_PER_SECOND, seconds, () => this.#change())
  }

  async #change(): Promise<void> {
    let service = randomInt(SERVICES)
    while (this.changedAt[service] === Number.POSITIVE_INFINITY) service = randomInt(SERVICES)
    const node = nodesOf(service)[0]!
    const version = this.versions[service]! + 1
    this.changedAt[service] = Number.POSITIVE_INFINITY
    const Check = checkOf(service, node, version)
    this.sentAt[service] = performance.now()
    await this.#leader.api('PUT', '/v1/catalog/register', { Node: nodeName(node), Address: nodeAddress(node), Check })
    this.versions[service] = version
    this.changedAt[service] = performance.now()
  }
}
