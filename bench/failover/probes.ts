/** The applications at the client agent, and a writer that changes their service. They run until the process exits. */
import { setTimeout as sleep } from 'node:timers/promises'
import { queryDns } from '../../test/support/dns-client.ts'
import { type Agent, type Agents, call, MANAGEMENT_TOKEN } from './cluster.ts'
import { Lock } from './lock.ts'
import { type Change, gaps, type Outage, type Sighting, staleness } from './outages.ts'

export type Measure = 'writes' | 'dns' | 'staleDns' | 'staleWatch' | 'heartbeats' | 'remoteWrites' | 'twoHolders'
/** @returns the outages between the two times */
export type Probe = (start: number, end: number) => Outage[]
export type Probes = Partial<Record<Measure, Probe>>

/** Far below the rate at which a client agent starts to call the leader directly. */
const WRITE_PERIOD_MS = 100
const READ_PERIOD_MS = 200
const CHANGE_PERIOD_MS = 500
/** A later response is not a success. */
const DEADLINE_MS = 2000
/** The longest outage that docs/guides/failures.md allows, and a second. */
const WRITE_TIMEOUT_MS = 16_000
/** Needs full-size packets. */
const VALUE = 'x'.repeat(2000)

/** The version of the service is its address, from the range that RFC 2544 reserves. Nothing connects to it. */
const addressOf = (version: number) => `198.18.${version >> 8}.${version & 255}`
const versionOf = (address: string) =>
  address
    .split('.')
    .slice(2)
    .reduce((sum, byte) => sum * 256 + Number(byte), 0)

/** The service's acknowledged changes, and samples of what a health watch at the client agent knows. */
interface Service {
  changes: Change[]
  views: Sighting[]
}

/** Counts the writes that end with an error or a timeout. */
export class WriteOutcomes {
  readonly #writes: { sentAt: number; hasFailed: Promise<boolean> }[] = []

  track<T>(reply: Promise<T>): Promise<T> {
    this.#writes.push({
      sentAt: performance.now(),
      hasFailed: reply.then(
        () => false,
        () => true,
      ),
    })
    return reply
  }

  /** Waits for the writes that were sent between the two times. */
  async failed(start: number, end: number): Promise<number> {
    const sent = this.#writes.filter(({ sentAt }) => sentAt >= start && sentAt <= end)
    return (await Promise.all(sent.map(({ hasFailed }) => hasFailed))).filter(Boolean).length
  }
}

export async function startService({ client, servers }: Agents): Promise<Service> {
  return { changes: changeService(servers), views: await watchService(client) }
}

/** Resolves once each probe has had a success. */
export async function startProbes(
  client: Agent,
  { changes, views }: Service,
): Promise<{ probes: Probes; lock: Lock; writes: WriteOutcomes }> {
  const outcomes = new WriteOutcomes()
  const write = () => call(client, 'PUT', 'kv/probe', { body: VALUE, timeoutMs: WRITE_TIMEOUT_MS })
  const writes = await poll(client, 'a write', WRITE_PERIOD_MS, () => outcomes.track(write()))
  const answers: Sighting[] = []
  const dns = await poll(client, 'a DNS answer', READ_PERIOD_MS, async () => {
    const at = performance.now()
    const [record] = (await queryDns(8600, 'web.service.consul', 'A', client.apiAddress)).answers ?? []
    if (record?.type !== 'A') throw new Error('no A record')
    // A late answer was possibly right when it was read.
    if (performance.now() - at < DEADLINE_MS) answers.push({ at, version: versionOf(record.data) })
  })
  const lock = new Lock(client)
  void lock.run()
  await client.process.until('the lock', async () => lock.acquiredAt !== undefined)
  const stale =
    (seen: Sighting[]): Probe =>
    (start) =>
      staleness(
        seen.toSorted((a, b) => a.at - b.at),
        changes,
        start,
      )
  return { probes: { writes, dns, staleDns: stale(answers), staleWatch: stale(views) }, lock, writes: outcomes }
}

export async function probeHeartbeats({ client }: Agents): Promise<Probes> {
  await call(client, 'PUT', 'agent/service/register', { body: { Name: 'job', Check: { TTL: '10s' } } })
  const pass = () => call(client, 'PUT', 'agent/check/pass/service:job')
  return { heartbeats: await poll(client, 'a heartbeat', READ_PERIOD_MS, pass) }
}

export async function probeRemoteWrites({ client }: Agents): Promise<Probes> {
  const write = () => call(client, 'PUT', 'kv/probe?dc=dc2', { body: VALUE })
  return { remoteWrites: await poll(client, 'a write to dc2', READ_PERIOD_MS, write) }
}

/** Starts a request in every period, whether or not the earlier ones have ended. */
async function poll(agent: Agent, what: string, periodMs: number, send: () => Promise<unknown>): Promise<Probe> {
  await agent.process.until(what, () => send().then(() => true), { pollMs: 250 })
  const successes: number[] = []
  setInterval(() => {
    const sentAt = performance.now()
    send().then(
      () => performance.now() - sentAt < DEADLINE_MS && successes.push(performance.now()),
      () => {},
    )
  }, periodMs)
  return (start, end) => gaps(successes, periodMs, start, end)
}

/** Writes to the servers in turn, so that changes go on while any of them can commit. @returns the acknowledged ones */
function changeService(servers: Agent[]): Change[] {
  const changes: Change[] = []
  let latest = 0
  setInterval(() => {
    const [version, sentAt] = [++latest, performance.now()]
    const body = { Node: 'external', Address: addressOf(0), Service: { Service: 'web', Address: addressOf(version) } }
    call(servers[version % servers.length]!, 'PUT', 'catalog/register', { body, token: MANAGEMENT_TOKEN }).then(
      () => changes.push({ at: performance.now(), sentAt, version }),
      () => {},
    )
  }, CHANGE_PERIOD_MS)
  return changes
}

/** Follows the service's health with blocking queries. @returns samples of what the application believes */
async function watchService(client: Agent): Promise<Sighting[]> {
  let [version, responses] = [0, 0]
  void (async () => {
    for (let index = 0; ;) {
      try {
        const path = `health/service/web?index=${index}`
        const result = await call<{ Service: { Address: string } }[]>(client, 'GET', path, { timeoutMs: 600_000 })
        version = versionOf(result.value![0]!.Service.Address)
        index = result.index
        responses++
      } catch {
        await sleep(READ_PERIOD_MS)
      }
    }
  })()
  // The first read does not block, so only a later one opens the stream to the server.
  await client.process.until('the health watch', async () => responses > 2)
  const views: Sighting[] = []
  setInterval(() => views.push({ at: performance.now(), version }), WRITE_PERIOD_MS)
  return views
}
