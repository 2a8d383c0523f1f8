/** The instances of a service or of a node, the unhealthy ones first. */
import type { Failures } from '../../../src/api/overview/failures.ts'
import { causesOf, conditionOf, countChecks, isFailing, rankOfChecks } from '../../../src/api/overview/health.ts'
import {
  type Column,
  NoMatch,
  RowName,
  SortMenu,
  Table,
  TagList,
  Toolbar,
  useCommonTexts,
  useFacets,
} from '../../components/kit/index.ts'
import { addressOf, INSTANCE_SEARCH, sourceOf, sourceValues, statusValues, tagFacet } from './filters.ts'
import type { Instance } from './instances.ts'
import { instanceLink, nodeLink, serviceLink } from './links.ts'
import {
  CheckCounts,
  ConditionStatus,
  HealthFilter,
  LIST_PARAMETERS,
  Search,
  ServiceBadges,
  Since,
  SourceFilter,
  TagFilter,
  toneOf,
  useOrders,
  useSearch,
} from './parts.tsx'
import { conditionOrStarting } from './starting.ts'
import { useTexts } from './texts.ts'

interface InstanceListProps {
  datacenter: string
  instances: readonly Instance[]
  failures: Failures
  /** Whose instances they are. */
  of: 'service' | 'node'
}

function statusOf({ Checks }: Instance): string[] {
  const condition = conditionOf(Checks)
  return statusValues(condition === 'unreachable' ? 'critical' : condition)
}

const FACETS = {
  status: { valuesOf: statusOf },
  source: { valuesOf: ({ Service }: Instance) => sourceValues([sourceOf(Service)]) },
  tag: tagFacet(({ Service }: Instance) => Service.Tags),
}

export function InstanceList({ datacenter, instances, failures, of }: InstanceListProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { rows, counts } = useFacets(instances, useSearch(INSTANCE_SEARCH), FACETS)
  const orders = useOrders('Name')
  const columns: Column<Instance>[] = [
    {
      id: 'Name',
      header: texts.instance,
      sortBy: ({ Service }) => Service.ID,
      cell: (row) => (
        <RowName
          href={instanceLink(datacenter, row)}
          badges={<InstanceBadges instance={row} />}
          detail={<Detail instance={row} />}
        >
          {row.Service.ID}
        </RowName>
      ),
    },
    {
      id: 'Status',
      header: common.health,
      show: 'always',
      width: '190px',
      narrowWidth: '128px',
      sortBy: ({ Checks }) => rankOfChecks(Checks),
      cell({ Checks }) {
        const onset = failures.onset(failures.matching(causesOf(Checks)))
        return (
          <div class="catalog-lines">
            <ConditionStatus condition={conditionOrStarting(Checks)} />
            {onset === undefined ? <CheckCounts counts={countChecks(Checks)} /> : <Since onset={onset} />}
          </div>
        )
      },
    },
    of === 'service'
      ? {
          id: 'Node',
          header: common.node,
          width: '17%',
          sortBy: ({ Node }) => Node.Node,
          cell: ({ Node }) => (
            <a class="truncate" href={nodeLink(datacenter, Node.Node, Node.PeerName)}>
              {Node.Node}
            </a>
          ),
        }
      : {
          id: 'Service',
          header: common.service,
          width: '17%',
          sortBy: ({ Service }) => Service.Service,
          cell: ({ Node, Service }) => (
            <a class="truncate" href={serviceLink(datacenter, Service.Service, Node.PeerName)}>
              {Service.Service}
            </a>
          ),
        },
    {
      id: 'Tags',
      header: common.tags,
      show: 'wide',
      width: '20%',
      cell: ({ Service }) => <TagList tags={Service.Tags} max={2} />,
    },
  ]
  return (
    <>
      <Toolbar count={[rows.length, instances.length]}>
        <Search properties={INSTANCE_SEARCH} placeholder={texts.instanceSearch} />
        <HealthFilter counts={counts.status} />
        <TagFilter counts={counts.tag} />
        <SourceFilter counts={counts.source} />
        <SortMenu options={orders} />
      </Toolbar>
      <Table
        tall
        label={texts.instances}
        rows={rows}
        columns={columns}
        keyOf={({ Node, Service }) => `${Node.Node}\0${Service.ID}`}
        defaultSort="Status:asc"
        toneOf={({ Checks }) => toneOf(conditionOrStarting(Checks))}
        empty={<NoMatch clears={LIST_PARAMETERS} />}
      />
    </>
  )
}

export function InstanceBadges({
  instance: { Service, proxy },
  peer,
}: {
  instance: Instance
  peer?: string | undefined
}) {
  const mesh = proxy !== undefined ? 'proxy' : Service.Connect?.Native ? 'native' : undefined
  return <ServiceBadges kind={Service.Kind} mesh={mesh} sources={[sourceOf(Service)]} peer={peer} />
}

/** The address, and why the instance is failing. */
function Detail({ instance }: { instance: Instance }) {
  const failing = causesOf(instance.Checks).filter(isFailing)
  const worst = failing.find(({ Status }) => Status === 'critical') ?? failing[0]
  const reason = worst && (worst.Output || worst.Notes || worst.Name).slice(0, 300)
  return (
    <span class="truncate" title={reason}>
      <span class="mono">{addressOf(instance)}</span>
      {reason && ` · ${reason}`}
    </span>
  )
}
