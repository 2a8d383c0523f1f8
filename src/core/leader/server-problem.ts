/** Names why a server is unhealthy, from its `Status.RaftStats` reply. */
import { formatGoDuration } from '../../base/go/duration.ts'
import { type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import type { ServerProblem } from '../../model/cluster/operator.ts'
import type { Rejection, ServerStats } from '../../model/cluster/status.ts'

/** A write of this length is a problem even if all servers share it. */
const HUNG_MS: Millis = 5_000

export interface ProblemInputs {
  isAlive: boolean
  /** The error is that of a server which responded without stats. */
  stats: ServerStats | Error | undefined
  /** Whether it meets Consul's criteria. */
  isHealthy: boolean
  isOutOfContact: boolean
  /** Delays that most servers have are their normal speed, and must not keep a new one from being promoted. */
  shared: { disk: boolean; cpu: boolean }
  /** Why the leader's connections to it fail, if a certificate is the cause. */
  rejection?: Rejection | undefined
  /** The leader's bound on retained log entries, if that has kept it from catching up. */
  exceededLogBytes?: number | undefined
  /** Its problem at the previous check. */
  before?: ServerProblem | undefined
}

const GONE = '; gossip no longer reports it as alive'

/** Words a rejection as the problem of the server that is not the leader. @param dialer which of the two noticed it */
export function rejectionDetail({ whose, reason }: Rejection, dialer: 'leader' | 'follower'): string {
  const isLeadersCertificate = (whose === 'own') === (dialer === 'leader')
  if (reason !== undefined)
    return `${isLeadersCertificate ? "it rejects the leader's" : 'the leader rejects its'} certificate: ${reason}`
  return isLeadersCertificate
    ? "it seems to reject the leader's certificate: check its ca_file, its clock and its log"
    : "the leader seems to reject its certificate: check the leader's ca_file, clock and log"
}

const duration = (ms: Millis) => formatGoDuration(Math.round(ms / 100) * 100 * NANOS_PER_MS)

/** @returns undefined for a healthy server */
export function problemOf(inputs: ProblemInputs): ServerProblem | undefined {
  const { isAlive, stats, rejection, before } = inputs
  const problem = reportedProblem(inputs)
  if (problem?.Kind !== 'link') return problem
  // A rejected certificate looks like a broken link, and still needs attention once the server has been stopped.
  if (!isAlive && before?.Kind === 'certificate') return { ...before, Detail: before.Detail.replace(GONE, '') + GONE }
  const reported = stats instanceof Error ? undefined : stats?.CertificateError
  const Detail =
    rejection?.reason === undefined && reported ? reported : rejection && rejectionDetail(rejection, 'leader')
  return Detail ? { Kind: 'certificate', Detail } : problem
}

/** Causes come before their effects: a server whose disk hangs also lags. */
function reportedProblem({
  isAlive,
  stats,
  isHealthy,
  isOutOfContact,
  shared,
  exceededLogBytes,
}: ProblemInputs): ServerProblem | undefined {
  if (!isAlive) return { Kind: 'link', Detail: 'gossip does not report it as alive' }
  if (stats === undefined) return { Kind: 'link', Detail: 'it does not respond to the leader' }
  const outrun = exceededLogBytes === undefined || isHealthy ? undefined : outrunProblem(exceededLogBytes)
  if (stats instanceof Error) return outrun ?? { Kind: 'lag', Detail: stats.message }
  if (stats.DiskError) return { Kind: 'disk', Detail: stats.DiskError }
  const { DiskMs = 0, CpuMs = 0, Degraded = '', AgeMs = null } = stats.Condition ?? {}
  if (DiskMs >= HUNG_MS || (DiskMs > 0 && !shared.disk))
    return { Kind: 'disk', Detail: `a write to its disk takes ${duration(DiskMs)}` }
  if (CpuMs > 0 && !shared.cpu) return { Kind: 'cpu', Detail: `it waits ${duration(CpuMs)} for CPU time` }
  if (outrun !== undefined) return outrun
  if (Degraded === 'link') return { Kind: 'link', Detail: 'it cannot reach the leader' }
  if (Degraded === 'lag') {
    const Detail = AgeMs === null ? 'it has not caught up since it started' : `its state is ${duration(AgeMs)} old`
    return { Kind: 'lag', Detail }
  }
  if (isHealthy) return undefined
  return isOutOfContact
    ? { Kind: 'link', Detail: 'its last contact with the leader exceeds last_contact_threshold' }
    : { Kind: 'lag', Detail: "its log trails the leader's" }
}

function outrunProblem(bytesMax: number): ServerProblem {
  const cause = `it cannot catch up within the ${Math.round(bytesMax / 2 ** 20)} MiB of log that the leader may keep for it`
  return { Kind: 'lag', Detail: `${cause}: speed up its link or disk, write less, or free space on the leader's disk` }
}
