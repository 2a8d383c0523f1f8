/** A node's page: its checks, service instances, round-trip times, lock sessions and metadata. */

import { Boxes } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { UiNode } from '../../../src/api/index.ts'
import { healthOfNode } from '../../../src/api/overview/health.ts'
import { Copy, Empty, Facts, LiveValue, PageHeader, Tabs, useCommonTexts } from '../../components/kit/index.ts'
import { linkTo, type Route } from '../../router.ts'
import { HistoryLink } from '../history/link.tsx'
import { NodeActions } from './actions.tsx'
import { CheckList } from './check-list.tsx'
import { AbsentDrains } from './drains.tsx'
import { InstanceList } from './instance-list.tsx'
import { instancesOfNode } from './instances.ts'
import { nodeLink } from './links.ts'
import { NodeBadges, NodeServices, NodeStatus, useServers } from './node-parts.tsx'
import { HiddenNotice, MetaCard } from './parts.tsx'
import { useFailures, useRead } from './reads.ts'
import { useReleases } from './releases.ts'
import { RoundTripTimes } from './round-trip.tsx'
import { Sessions } from './sessions.tsx'
import { useTexts } from './texts.ts'

const TABS = ['health-checks', 'service-instances', 'round-trip-time', 'lock-sessions', 'metadata'] as const
type Tab = (typeof TABS)[number]
/** Peers export neither coordinates nor sessions. */
const LOCAL_TABS: readonly Tab[] = ['round-trip-time', 'lock-sessions']

export default function Node({ route: { datacenter, path, query } }: { route: Route }) {
  const texts = useTexts()
  const [, name = '', wanted] = path
  const peer = query.get('peer') || undefined
  const live = useRead<UiNode>(datacenter, `internal/ui/node/${encodeURIComponent(name)}`, { peer })
  const servers = useServers(datacenter)
  const tabs = TABS.filter((tab) => peer === undefined || !LOCAL_TABS.includes(tab))
  const node = live.value
  return (
    <>
      <PageHeader
        title={node?.Node ?? name}
        crumbs={[{ label: texts.nodes, href: linkTo(datacenter, ['nodes']) }]}
        actions={<HistoryLink datacenter={datacenter} node={name} peer={peer} />}
        badges={
          node && (
            <>
              <NodeStatus node={node} condition={healthOfNode(node).condition} />
              <NodeBadges node={node} servers={servers} />
            </>
          )
        }
      />
      {!peer && <AbsentDrains datacenter={datacenter} node={name} />}
      <LiveValue live={live}>
        {(node) => (
          <Details
            datacenter={datacenter}
            node={node}
            tabs={tabs}
            tab={tabs.find((tab) => tab === wanted) ?? TABS[0]}
          />
        )}
      </LiveValue>
      <HiddenNotice live={live} />
    </>
  )
}

function Details({ datacenter, node, tabs, tab }: { datacenter: string; node: UiNode; tabs: Tab[]; tab: Tab }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const failures = useFailures(datacenter, { node: node.Node, peer: node.PeerName })
  const releaseOf = useReleases(datacenter, node.Node)
  const instances = useMemo(() => instancesOfNode(node), [node])
  const counts: Partial<Record<Tab, number>> = {
    'health-checks': node.Checks.length,
    'service-instances': instances.length,
  }
  return (
    <>
      <Facts
        inline
        facts={[
          [common.address, node.Address && <Copy text={node.Address} what={common.address} />],
          [texts.services, <NodeServices health={healthOfNode(node)} />],
          [texts.version, releaseOf(node)],
          [texts.nodeId, node.ID && <Copy text={node.ID} what={texts.nodeId} />],
        ]}
      />
      <NodeActions datacenter={datacenter} node={node} />
      <Tabs
        label={node.Node}
        tabs={tabs.map((each) => ({
          label: texts.nodeTabs[each],
          href: nodeLink(datacenter, node.Node, node.PeerName, each),
          current: each === tab,
          count: counts[each],
        }))}
      />
      {tab === 'health-checks' && <CheckList datacenter={datacenter} checks={node.Checks} failures={failures} />}
      {tab === 'service-instances' &&
        (instances.length === 0 ? (
          <Empty icon={Boxes} title={texts.noInstances} />
        ) : (
          <InstanceList datacenter={datacenter} instances={instances} failures={failures} of="node" />
        ))}
      {tab === 'round-trip-time' && <RoundTripTimes datacenter={datacenter} node={node.Node} />}
      {tab === 'lock-sessions' && <Sessions datacenter={datacenter} node={node.Node} />}
      {tab === 'metadata' && (
        <>
          <MetaCard title={common.meta} meta={node.Meta} />
          <MetaCard title={texts.taggedAddresses} meta={node.TaggedAddresses} />
        </>
      )}
    </>
  )
}
