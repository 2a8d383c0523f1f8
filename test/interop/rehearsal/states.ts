/** Fills a Consul agent from the generators of the other differential tests, and keeps writing to it. */
import { setTimeout as delay } from 'node:timers/promises'
import { seededRandom, shuffle } from '../../../src/base/random.ts'
import { readCatalog } from '../../../src/serve/dns-questions.testing.ts'
import { ROOT_TOKEN, type TestCluster } from '../../support/apply/cluster.ts'
import { writeRandomState } from '../../support/apply/random-state.ts'
import { selfSigned } from '../../support/certificates.ts'
import { randomPermissions } from '../acl/random-permissions.ts'
import { put, type Request } from '../harness/request-table.ts'
import { Live } from '../harness/targets.ts'
import { randomRequests } from '../http/random-requests.ts'
import { randomWrites } from '../http/random-writes.ts'
import { CENTRAL_ENTRIES, randomDefinitions } from '../mesh/random-definitions.ts'

const STATE =
  /^\/v1\/(kv\/[^?]|txn|catalog|health|config|discovery|connect\/intentions|query|session|acl\/(token|pol|role))/
const WRITE_PAUSE_MS = 10

const ofState = (requests: Request[]) => requests.filter(({ url }) => STATE.test(url) && !/[?&](index|dc)=/.test(url))

async function sendAll(cluster: TestCluster, requests: Request[], goesOn = async () => true): Promise<void> {
  const live = new Live(cluster.agent, 'server', ROOT_TOKEN)
  for (const request of requests) {
    await live.send({ ...request, wokenBy: undefined, headers: { 'X-Consul-Token': ROOT_TOKEN } })
    if (!(await goesOn())) break
  }
  live.close()
}

const randomTraffic = (seed: number) =>
  ofState([...randomPermissions(seed, 300), ...randomRequests(seed, 800), ...randomWrites(seed, 600)])

/** Also sends random reads, for the agent's log. */
export async function fill(cluster: TestCluster, seed: number): Promise<void> {
  await writeRandomState(cluster, seededRandom(seed), await selfSigned({ names: ['gate.example'], key: 'rsa' }))
  await sendAll(cluster, [
    ...CENTRAL_ENTRIES.map((entry) => put('/v1/config', entry)),
    ...randomDefinitions(seed, 12, 'api').map((service) => put('/v1/agent/service/register', service)),
    ...readCatalog().map((entry) => put('/v1/catalog/register', entry)),
    ...randomTraffic(seed),
  ])
}

export async function keepWriting(cluster: TestCluster, seed: number, signal: AbortSignal): Promise<void> {
  for (let round = seed * 1000; !signal.aborted; round++) {
    const writes = randomTraffic(round).filter(({ method }) => method !== 'GET')
    await sendAll(cluster, shuffle(writes, seededRandom(round)), () => delay(WRITE_PAUSE_MS, !signal.aborted))
  }
}
