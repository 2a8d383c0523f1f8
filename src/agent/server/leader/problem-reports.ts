/** Reports unhealthy servers in the leader's log and metrics, once a problem has lasted for two health checks. */
import type { Log } from '../../../base/logging/log.ts'
import type { Metrics } from '../../../base/metrics/metrics.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ServerHealth, ServerProblem } from '../../../model/cluster/operator.ts'

const GAUGE = 'autopilot.server_problem'
/** Autopilot removes a dead server within seconds. Its problem stays for this long, so that scrapes see it. */
const REMOVED_MS: Millis = 120_000

type Kind = ServerProblem['Kind']

export class ProblemReports {
  readonly #metrics: Metrics
  readonly #log: Log
  /** By server name: the problems of the last check, and those that have been reported. */
  #seen = new Map<string, Kind | undefined>()
  readonly #reported = new Map<string, { kind: Kind; listedAt: Instant }>()

  constructor(metrics: Metrics, log: Log) {
    this.#metrics = metrics
    this.#log = log
  }

  update(now: Instant, servers: readonly ServerHealth[]): void {
    const seen = new Map<string, Kind | undefined>()
    for (const { Name, Address, Problem } of servers) {
      const server = Name || Address
      const kind = Problem?.Kind
      seen.set(server, kind)
      const reported = this.#reported.get(server)
      if (reported !== undefined) reported.listedAt = now
      if (kind !== this.#seen.get(server) || kind === reported?.kind) continue
      this.#withdraw(server)
      if (Problem === undefined) this.#log.info('server is healthy again', { server })
      else this.#report(now, server, Problem)
    }
    for (const [server, { listedAt }] of this.#reported) if (now - listedAt >= REMOVED_MS) this.#withdraw(server)
    this.#seen = seen
  }

  clear(): void {
    this.update(Number.POSITIVE_INFINITY, [])
  }

  #report(now: Instant, server: string, { Kind: problem, Detail: detail }: ServerProblem): void {
    this.#reported.set(server, { kind: problem, listedAt: now })
    this.#log.warn('server is unhealthy', { server, problem, detail })
    this.#metrics.gauge(GAUGE, () => (this.#reported.get(server)?.kind === problem ? 1 : Number.NaN), {
      server,
      problem,
    })
  }

  #withdraw(server: string): void {
    const problem = this.#reported.get(server)?.kind
    if (problem === undefined) return
    this.#reported.delete(server)
    this.#metrics.removeGauge?.(GAUGE, { server, problem })
  }
}
