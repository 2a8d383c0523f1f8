/**
 * Real client agents in the crowd of simulated ones, which show whether those behave alike. Each has an application that
 * watches three services and keeps a session.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CheckServiceNode } from '../../src/model/catalog/health-methods.ts'
import { keepRenewing } from './agents/renewals.ts'
import { View } from './agents/view.ts'
import type { RealAgent } from './real-agent.ts'
import { agentToken, type Stage, TTL_MS, type Workload } from './workload.ts'

const WAIT_SECONDS = 300
const REQUEST_TIMEOUT_MS = 2 * WAIT_SECONDS * 1000
const RETRY_MS = 1000

/** Servers let connections from their own address pass the queue of handshakes. */
export const realClientAddress = (n: number) => `127.200.${Math.floor(n / 250)}.${1 + (n % 250)}`

export class RealClients {
  readonly agents: RealAgent[]
  lostSessions = 0
  readonly #workload: Workload
  readonly #views: View[] = []
  #isStopped = false

  constructor(agents: RealAgent[], workload: Workload) {
    this.agents = agents
    this.#workload = workload
  }

  startApplications(): void {
    for (const [n, agent] of this.agents.entries()) {
      const simulated = n % this.#workload.agents
      for (const service of this.#workload.watchedBy(simulated)) void this.#watch(agent, service, agentToken(simulated))
      void this.#holdSession(agent)
    }
  }

  wrongViews(stage: Stage): number {
    return this.#views.filter(({ service, checksum }) => checksum !== this.#workload.checksumOf(service, stage)).length
  }

  stop(): void {
    this.#isStopped = true
  }

  async #watch(agent: RealAgent, service: string, token: string): Promise<void> {
    const position = this.#views.push(new View(service)) - 1
    while (!this.#isStopped) {
      const query = `stale&index=${this.#views[position]!.index || 1}&wait=${WAIT_SECONDS}s&token=${token}`
      const sending = agent.send('GET', `/v1/health/service/${service}?${query}`, undefined, REQUEST_TIMEOUT_MS)
      const response = await sending.catch(() => undefined)
      if (response?.status !== 200) await sleep(RETRY_MS, undefined, { ref: false })
      else
        this.#views[position] = View.of(service, response.index, JSON.parse(`${response.body}`) as CheckServiceNode[])
    }
  }

  #holdSession(agent: RealAgent): Promise<void> {
    let id: string | undefined
    return keepRenewing({ isStopped: () => this.#isStopped, onError() {} }, TTL_MS / 2, async () => {
      id ??= (await agent.api<{ ID: string }>('PUT', '/v1/session/create', { TTL: `${TTL_MS}ms` })).ID
      const { status, body } = await agent.send('PUT', `/v1/session/renew/${id}`, undefined, REQUEST_TIMEOUT_MS)
      if (status === 200) return
      if (status !== 404) throw new Error(String(body))
      this.lostSessions += 1
      id = undefined
    })
  }
}
