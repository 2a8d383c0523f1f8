/** Sets up what the steps of `sites` share in one run. */
import { BOUNDS_MS } from '../../bounds.ts'
import type { SiteData } from '../../model.ts'
import { waitUntil } from '../../settling.ts'
import type { Walk } from '../../walk.ts'
import { CopyJudge } from './copies.ts'
import { FailoverJudge } from './failover.ts'
import { Federation, Site } from './federation.ts'
import { keepClient, startThirdServer } from './outposts.ts'

export interface Scene {
  federation: Federation
  failovers: FailoverJudge
  copies: CopyJudge
  /** The last snapshot of dc2. */
  saved?: { archive: Buffer; data: SiteData } | undefined
}

export const scenes = new WeakMap<Walk, Scene>()

/** Whether the model confirms a finding of `consul doctor` about the copy in dc1. */
export function explainsCopyFinding(walk: Walk, summary: string): boolean {
  const scene = scenes.get(walk)
  if (scene === undefined) return false
  const { federation, copies } = scene
  const { primary, sites } = federation
  if (primary === sites[0]) return false
  if (summary.includes('set aside')) return true
  if (summary.includes('is not copied because of')) return copies.at(sites[0]).follows === undefined
  return federation.link(sites[0], primary) === 'down' || primary.data.replication?.hasSource === false
}

export async function setUpScene(walk: Walk): Promise<void> {
  const withRole = (role: string) => walk.model.agents.filter((agent) => agent.role === role)
  if (withRole('remote').length === 0) throw new Error('the feature "sites" needs "dc2"')
  const [first, second] = [new Site('dc1', withRole('server')), new Site('dc2', withRole('remote'))]
  first.client = withRole('client')[0]
  second.client = keepClient(walk, second.servers[0]!)
  const others = walk.plan.features.includes('dc3') ? [new Site('dc3', [await startThirdServer(walk)])] : []
  await waitUntil(walk, walk.now + BOUNDS_MS.start)
  const federation = new Federation(walk, [first, second, ...others])
  scenes.set(walk, { federation, failovers: new FailoverJudge(federation), copies: new CopyJudge(federation) })
}
