/** Adds the other datacenters to the progress of a rotation. */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { fullName } from '../../core/enrollment/ledger.ts'
import { isAlive, tagOf } from '../../core/enrollment/versions.ts'
import type { SerfMember } from '../../core/gossip/roster.ts'
import { serverInfo } from '../../core/gossip/servers.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { RotationProgress } from '../../model/cluster/enrollment.ts'
import type { Federation } from './federation.ts'
import { type Followers, NAMED_MAX } from './followers.ts'
import type { EnrolledServer } from './server.ts'

/** Less than the command waits for a response. */
const DATACENTER_MS: Millis = 12_000

type Progress = Required<RotationProgress>
/** A datacenter's share, or why it lags as a whole. */
type Report = Partial<RotationProgress> | string

export interface RemoteDeps {
  server: EnrolledServer
  followers: Followers
  federation: Federation
}

/** @param Token the operator's, which must be global */
export async function federationProgress(deps: RemoteDeps, Token: string): Promise<Progress> {
  const { config, host, pools, registry } = deps.server
  const isConcerned = (member: SerfMember) => {
    const { datacenter = config.datacenter, node = '' } = serverInfo(member) ?? {}
    return datacenter !== config.datacenter && member.status !== 'left' && !registry.node(node, datacenter)?.RemovedAt
  }
  const members = Map.groupBy(pools.wan?.serf.members().filter(isConcerned) ?? [], ({ tags }) => tags.dc!)
  const enrolled = registry.otherDatacenters()
  const reports = [...new Set([...enrolled, ...members.keys()])].sort().map(async (name): Promise<[string, Report]> => {
    const reading = enrolled.includes(name)
      ? ofEnrolled(deps, name, Token)
      : ofUnenrolled(deps, name, Token, members.get(name)!)
    const servers = registry.servers(name).map(fullName).join(', ') || 'its servers'
    const report = reading.catch((error: unknown) => `the leader of ${servers} cannot be reached: ${messageOf(error)}`)
    return [name, (await settledWithin(host, DATACENTER_MS, report)) ? await report : 'the datacenter does not respond']
  })
  const local = await deps.followers.progress()
  return (await Promise.all(reports)).reduce(withReport, local)
}

async function ofEnrolled({ server, federation }: RemoteDeps, Datacenter: string, Token: string): Promise<Report> {
  const Trust = tagOf(server.enrollment.own.current.Trust)
  const progress = await server.callRemote(Datacenter, 'Operator.RotationStatus', { Datacenter, Token, Trust })
  if (progress.LaggingCount > 0) return progress
  // The next step then carries the new keys of its servers to all others.
  await federation.exchangeWith(Datacenter)
  return federation.problemWith(Datacenter) ?? progress
}

async function ofUnenrolled(
  { server, followers }: RemoteDeps,
  Datacenter: string,
  Token: string,
  members: readonly SerfMember[],
): Promise<Report> {
  const { Step } = server.enrollment.own.current.Trust
  if (Step === 'idle') return {}
  if (Step.startsWith('ca-'))
    return 'the datacenter has not enrolled, so its certificates must be replaced by hand, or it will be shut out'
  let Agents = 0
  const inLan = await followers.queryKeyring(async (Operation, Key) => {
    const request = { Datacenter, Token, Operation, Key, Forwarded: true }
    const [lan] = (await server.callRemote(Datacenter, 'Internal.KeyringOperation', request)).Responses ?? []
    Agents = lan?.NumNodes ?? 0
    return { error: lan?.Error ?? 'no response', keys: lan?.Keys ?? {} }
  })
  const inWan = await followers.queryPool('wan')
  const failed = members.find((member) => !isAlive(member))
  const ofFailed = failed && `${failed.name} has failed, and cannot catch up later because it has not enrolled`
  const problem = ofFailed ?? inLan ?? inWan
  return { ...(problem === undefined ? { Agents } : laggingAsWhole(problem)), Unenrolled: Agents }
}

function laggingAsWhole(Reason: string): Partial<RotationProgress> {
  return { LaggingCount: 1, Lagging: [{ Node: '*', Reason }] }
}

function withReport(sum: Progress, [datacenter, report]: [string, Report]): Progress {
  const part = typeof report === 'string' ? laggingAsWhole(report) : report
  const qualified = (node: string) => `${datacenter}/${node}`
  const total = { ...sum }
  for (const count of ['Agents', 'LaggingCount', 'Unenrolled', 'AbsentCount'] as const) total[count] += part[count] ?? 0
  for (const list of ['Removed', 'Absent'] as const)
    total[list] = [...sum[list], ...(part[list] ?? []).map(qualified)].slice(0, NAMED_MAX)
  const lagging = (part.Lagging ?? []).map(({ Node, Reason }) => ({ Node: qualified(Node), Reason }))
  total.Lagging = [...sum.Lagging, ...lagging].slice(0, NAMED_MAX)
  if (lagging.length > 0) total.LaggingDatacenters = [...sum.LaggingDatacenters, datacenter]
  return total
}
