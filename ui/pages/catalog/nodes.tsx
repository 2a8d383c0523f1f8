/** Lists the nodes of a datacenter: unreachable ones first, then those with failing checks. */
import { Server } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import {
  type BriefNode,
  causesOf,
  checksOfBriefNode,
  healthOfBriefNode,
  type NodeHealth,
} from '../../../src/api/overview/health.ts'
import {
  type Column,
  Empty,
  LiveValue,
  NoMatch,
  PageHeader,
  RowName,
  SortMenu,
  Table,
  Toolbar,
  useCommonTexts,
  useFacets,
} from '../../components/kit/index.ts'
import type { Live } from '../../live.ts'
import type { Route } from '../../router.ts'
import { NODE_SEARCH, statusValues, versionOf } from './filters.ts'
import { nodeLink } from './links.ts'
import { NodeBadges, NodeServices, NodeStatus, useServers } from './node-parts.tsx'
import {
  HealthFilter,
  HiddenNotice,
  Search,
  Since,
  toneOf,
  UnknownStatus,
  useOrders,
  useSearch,
  ValueFilter,
} from './parts.tsx'
import { useFailingPeers, useFailures, useRead } from './reads.ts'
import { useReleases } from './releases.ts'
import { READ_NODES } from './rules.ts'
import { useTexts } from './texts.ts'

type Row = BriefNode & NodeHealth & { release: string; isUnknown: boolean }

const statusOf = ({ condition, worst, isUnknown }: Row) =>
  isUnknown
    ? ['unknown']
    : [
        ...(condition === 'maintenance' ? [] : statusValues(worst)),
        ...(condition === 'unreachable' || condition === 'maintenance' ? [condition] : []),
      ]
const releaseOfRow = ({ release }: Row) => release
/** Links to Consul's UI select by minor version, such as 1.16. */
const minorVersionOf = (node: Row) => [versionOf(node).split('.').slice(0, 2).join('.')]
const FACETS = {
  status: { valuesOf: statusOf },
  version: { valuesOf: ({ release }: Row) => [release], aliasesOf: minorVersionOf },
}

export default function Nodes({ route: { datacenter } }: { route: Route }) {
  const texts = useTexts()
  const live = useRead<BriefNode[]>(datacenter, 'internal/ui/nodes', { brief: 'true' })
  return (
    <>
      <PageHeader title={texts.nodes} />
      <LiveValue live={live}>{(nodes) => <NodeList datacenter={datacenter} nodes={nodes} live={live} />}</LiveValue>
    </>
  )
}

function NodeList({ datacenter, nodes, live }: { datacenter: string; nodes: BriefNode[]; live: Live<unknown> }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const failures = useFailures(datacenter)
  const servers = useServers(datacenter)
  const failingPeers = useFailingPeers(
    datacenter,
    nodes.some(({ PeerName }) => PeerName),
  )
  const matches = useSearch(NODE_SEARCH)
  const orders = useOrders('Node')
  const releaseOf = useReleases(datacenter)
  const all = useMemo(
    () =>
      nodes.map(
        (node): Row => ({
          ...node,
          ...healthOfBriefNode(node),
          release: releaseOf(node),
          isUnknown: failingPeers.has(node.PeerName),
        }),
      ),
    [nodes, releaseOf, failingPeers],
  )
  const { rows, counts } = useFacets(all, matches, FACETS)
  if (all.length === 0) return <Empty live={live} needs={READ_NODES} icon={Server} title={texts.noNodes} />

  const sinceOf = (node: Row) =>
    failures.onset(failures.matching(causesOf(checksOfBriefNode(node).filter(({ ServiceID }) => ServiceID === ''))))
  const servicesSinceOf = ({ Node, PeerName }: Row) =>
    failures.onset(failures.onNode(Node, PeerName).filter(({ ServiceID }) => ServiceID !== ''))
  const columns: Column<Row>[] = [
    {
      id: 'Node',
      header: common.node,
      sortBy: ({ Node }) => Node,
      cell: (node) => (
        <RowName
          href={nodeLink(datacenter, node.Node, node.PeerName)}
          badges={<NodeBadges node={node} servers={servers} />}
          detail={!node.isUnknown && <NodeServices health={node} onset={servicesSinceOf(node)} />}
        >
          {node.Node}
        </RowName>
      ),
    },
    {
      id: 'Status',
      header: texts.nodeHealth,
      show: 'always',
      width: '150px',
      narrowWidth: '128px',
      sortBy: ({ rank }) => rank,
      cell: (node) => (node.isUnknown ? <UnknownStatus /> : <NodeStatus node={node} condition={node.condition} />),
    },
    { id: 'Since', header: texts.since, width: '190px', cell: (node) => <Since onset={sinceOf(node)} /> },
    {
      id: 'Address',
      header: common.address,
      show: 'wide',
      width: '170px',
      sortBy: ({ Address }) => Address,
      cell: ({ Address }) => <span class="mono truncate">{Address}</span>,
    },
    { id: 'Version', header: texts.version, show: 'wide', width: '150px', sortBy: releaseOfRow, cell: releaseOfRow },
  ]
  return (
    <>
      <Toolbar count={[rows.length, all.length]}>
        <Search properties={NODE_SEARCH} placeholder={texts.nodeSearch} />
        <HealthFilter counts={counts.status} />
        <ValueFilter name="version" label={texts.version} counts={counts.version} />
        <SortMenu
          options={[
            ...orders,
            { value: 'Version:asc', label: texts.orders.oldestVersion },
            { value: 'Version:desc', label: texts.orders.newestVersion },
          ]}
        />
      </Toolbar>
      <Table
        tall
        label={texts.nodes}
        rows={rows}
        columns={columns}
        keyOf={({ Node, PeerName = '' }) => `${PeerName}/${Node}`}
        defaultSort="Status:asc"
        toneOf={({ condition }) => toneOf(condition)}
        empty={<NoMatch />}
      />
      <HiddenNotice live={live} />
    </>
  )
}
