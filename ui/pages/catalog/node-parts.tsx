/** How a node is described in the list and on its page. */
import { Crown, Server } from 'lucide-preact'
import type { RaftServer, UiNode } from '../../../src/api/index.ts'
import type { Onset } from '../../../src/api/overview/failures.ts'
import { type BriefNode, type Condition, type NodeHealth, SERF_HEALTH } from '../../../src/api/overview/health.ts'
import { Badge, Status } from '../../components/kit/index.ts'
import { hostPort } from './filters.ts'
import { ConditionStatus, PeerBadge, Since } from './parts.tsx'
import { useLeader, useRead } from './reads.ts'
import { useTexts } from './texts.ts'

interface Servers {
  /** The leader's address. */
  leader: string | undefined
  /** By node name; empty if the token may not read the Raft configuration. */
  roles: ReadonlyMap<string, RaftServer>
}

export function useServers(datacenter: string): Servers {
  const { value } = useRead<{ Servers: RaftServer[] }>(datacenter, 'operator/raft/configuration')
  return { leader: useLeader(datacenter).value, roles: new Map(value?.Servers.map((server) => [server.Node, server])) }
}

export function NodeBadges({ node, servers: { leader, roles } }: { node: UiNode | BriefNode; servers: Servers }) {
  const texts = useTexts()
  if (node.PeerName) return <PeerBadge peer={node.PeerName} />
  // Servers register the service `consul` with their RPC port.
  const port = 'Services' in node ? node.Services.find(({ ID }) => ID === 'consul')?.Port : node.ServerPort
  const role = roles.get(node.Node)
  if (role?.Leader ?? (port !== undefined && hostPort(node.Address, port) === leader)) {
    return (
      <Badge tone="accent" icon={Crown}>
        {texts.leader}
      </Badge>
    )
  }
  if (role !== undefined || port !== undefined) return <Badge icon={Server}>{texts.server}</Badge>
  return node.Meta?.['synthetic-node'] ? <Badge title={texts.syntheticHelp}>{texts.synthetic}</Badge> : null
}

export function NodeStatus({ node, condition }: { node: UiNode | BriefNode; condition: Condition }) {
  const texts = useTexts()
  const hasAgent = node.Checks.some(({ CheckID }) => CheckID === SERF_HEALTH)
  if (condition === 'passing' && hasAgent) return <Status health="passing">{texts.alive}</Status>
  return <ConditionStatus condition={condition} isNode />
}

export function NodeServices({ health, onset }: { health: NodeHealth; onset?: Onset | undefined }) {
  const texts = useTexts()
  const { condition, serviceCount: count, failingServices, servicesHealth } = health
  if (count > 0 && (condition === 'unreachable' || condition === 'maintenance'))
    return <>{texts.servicesUnavailable(count)}</>
  if (failingServices === 0) return <>{texts.serviceCount(count)}</>
  return (
    <span class="catalog-summary">
      <Status health={servicesHealth}>{texts.servicesFailing(failingServices, count)}</Status>
      <Since onset={onset} />
    </span>
  )
}
