/** Reports unhealthy servers in the leader's log and metrics, once a problem has lasted for two health checks. */
import type { Log } from '../../base/log.ts'
import type { Metrics } from '../../base/metrics.ts'
import type { ServerHealth, ServerProblem } from '../../model/cluster/operator.ts'

const GAUGE = 'autopilot.server_problem'

type Kind = ServerProblem['Kind']

export class ProblemReports {
  readonly #metrics: Metrics
  readonly #log: Log
  /** By server name: the problems of the last check, and those that have been reported. */
  #seen = new Map<string, Kind | undefined>()
  readonly #reported = new Map<string, Kind>()

  constructor(metrics: Metrics, log: Log) {
    this.#metrics = metrics
    this.#log = log
  }

  update(servers: readonly ServerHealth[]): void {
    const seen = new Map<string, Kind | undefined>()
    for (const { Name, Address, Problem } of servers) {
      const server = Name || Address
      const kind = Problem?.Kind
      seen.set(server, kind)
      if (kind !== this.#seen.get(server) || kind === this.#reported.get(server)) continue
      this.#withdraw(server)
      if (Problem === undefined) this.#log.info('server is healthy again', { server })
      else this.#report(server, Problem)
    }
    for (const server of this.#reported.keys()) if (!seen.has(server)) this.#withdraw(server)
    this.#seen = seen
  }

  clear(): void {
    this.update([])
  }

  #report(server: string, { Kind: problem, Detail: detail }: ServerProblem): void {
    this.#reported.set(server, problem)
    this.#log.warn('server is unhealthy', { server, problem, detail })
    this.#metrics.gauge(GAUGE, () => (this.#reported.get(server) === problem ? 1 : Number.NaN), { server, problem })
  }

  #withdraw(server: string): void {
    const problem = this.#reported.get(server)
    if (problem === undefined) return
    this.#reported.delete(server)
    this.#metrics.removeGauge?.(GAUGE, { server, problem })
  }
}
