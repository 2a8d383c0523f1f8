/** A program written against the release 0.4.0. `npm run types` compiles it. Never change it to make that pass. */
import { startAgent } from 'proconsul'
import type {
  Consul,
  CreatedJoinToken,
  Diagnostics,
  DnsExplanation,
  Drain,
  HistoryEvent,
  MissingServer,
  RebuiltReplica,
  ReplicaComparison,
  RotationProgress,
} from 'proconsul/api'

export async function withoutHistory(dataDir: string): Promise<void> {
  const agent = await startAgent({ config: { data_dir: dataDir, proconsul: { history: { enabled: false } } } })
  await agent.stop()
}

export async function whileDrained(consul: Consul, Node: string, work: () => Promise<void>): Promise<Drain[]> {
  const { LastHealthy } = await consul.drains.start({ Node, Reason: 'kernel', DryRun: true })
  if (LastHealthy.length > 0) return []
  const { Drains } = await consul.drains.start({ Node, Reason: 'kernel', Duration: '2h' })
  await work()
  for (const { ID } of Drains) await consul.drains.stop(ID)
  return (await consul.drains.list({ node: Node })).value
}

export async function* eventsOf(consul: Consul, service: string): AsyncGenerator<HistoryEvent> {
  for (let after = '0', more = true; more;) {
    const { value: page } = await consul.history.list({ service, after, limit: 1000 })
    yield* page.Events
    after = page.After
    more = page.More
  }
}

export async function replaceNode(consul: Consul, Node: string): Promise<[RotationProgress, CreatedJoinToken]> {
  const { Role } = await consul.enrollment.removeNode(Node)
  const progress = await consul.enrollment.rotate({ Kind: 'gossip' })
  return [progress, await consul.enrollment.createToken({ Role, Node, TTL: '10m' })]
}

export function diagnose(consul: Consul): Promise<[Diagnostics, DnsExplanation, ReplicaComparison]> {
  return Promise.all([
    consul.agent.diagnostics({ brief: true }),
    consul.agent.explainDns('web.service', { type: 'SRV', relative: true }),
    consul.operator.compareReplicas(),
  ])
}

export async function repair(consul: Consul, server: string): Promise<RebuiltReplica> {
  const missing: MissingServer[] = (await consul.operator.health()).Missing ?? []
  for (const { Name } of missing) await consul.operator.dismissServer(Name)
  return consul.operator.rebuildReplica(server)
}
