/** Lists the services of a datacenter, the unhealthy ones first. */

import { Boxes } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { ListedFailover, UiService } from '../../../src/api/index.ts'
import {
  availabilityOfService,
  rankOfService,
  severityOf,
  UNKNOWN_RANK,
  WITH_INSTANCE_HEALTH,
} from '../../../src/api/overview/availability.ts'
import { isProxy, proxyFinder } from '../../../src/api/overview/failures.ts'
import { countsOfService, withoutMaintenance } from '../../../src/api/overview/health.ts'
import {
  type Column,
  Empty,
  Filter,
  LiveValue,
  NoMatch,
  PageHeader,
  RowName,
  SortMenu,
  Table,
  TagList,
  Toolbar,
  useCommonTexts,
  useFacets,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import type { Live } from '../../live.ts'
import type { Route } from '../../router.ts'
import { AvailabilityStatus, HealthyCount, MaintenanceBadge } from './availability-status.tsx'
import { AbsentFailovers, FailedOverBadge, useFailovers } from './failed-over.tsx'
import { GATEWAY_KINDS, kindValues, SERVICE_SEARCH, sourceValues, statusValuesOf, tagFacet } from './filters.ts'
import { serviceLink } from './links.ts'
import {
  CheckCounts,
  HealthFilter,
  HiddenNotice,
  kindLabel,
  Search,
  ServiceBadges,
  Since,
  SourceFilter,
  TagFilter,
  UnknownStatus,
  useOrders,
  useSearch,
} from './parts.tsx'
import { useFailingPeers, useFailures, useRead } from './reads.ts'
import { READ_NODES, READ_SERVICES } from './rules.ts'
import { availabilityOrStarting } from './starting.ts'
import { useTexts } from './texts.ts'

const KINDS = ['service', ...GATEWAY_KINDS, 'connect-proxy', 'in-mesh', 'not-in-mesh']

export default function Services({ route: { datacenter } }: { route: Route }) {
  const texts = useTexts()
  const live = useRead<UiService[]>(datacenter, 'internal/ui/services', WITH_INSTANCE_HEALTH)
  const { value: declared } = useFailovers(datacenter, '')
  const [failedOver, absent] = useMemo(() => {
    const found = (declared ?? []).filter(({ FailedOver }) => FailedOver.length > 0)
    const listed = new Set(found.length > 0 ? live.value?.map((each) => failoverKey(each.Name, each.PeerName)) : [])
    return [
      new Map(found.map((each) => [failoverKey(each.Service), each])),
      found.filter(({ Service }) => live.value && !listed.has(failoverKey(Service))),
    ]
  }, [declared, live.value])
  return (
    <>
      <PageHeader title={texts.services} />
      <AbsentFailovers datacenter={datacenter} failovers={absent} />
      <LiveValue live={live}>{(all) => <ServiceList {...{ datacenter, all, live, failedOver }} />}</LiveValue>
    </>
  )
}

/** The catalog ignores the case of names, and an imported service has no failover. */
const failoverKey = (name: string, peer = '') => `${peer}/${name.toLowerCase()}`

const keyOf = ({ Name, PeerName = '' }: UiService) => `${PeerName}/${Name}`

/** The list has only the failing nodes of each service. All are read while there is a text to search them for. */
function useServiceSearch(datacenter: string): (service: UiService) => boolean {
  const [text, properties] = [useQuery('filter'), useQueryList('searchproperty')]
  const needsNodes = text.trim() !== '' && (properties.length === 0 || properties.includes('Node'))
  const { value } = useRead<UiService[]>(datacenter, needsNodes ? 'internal/ui/services' : undefined)
  const searchable = useMemo(() => {
    const nodes = new Map(value?.map((service) => [keyOf(service), service.Nodes]))
    return { ...SERVICE_SEARCH, Node: (service: UiService) => nodes.get(keyOf(service)) }
  }, [value])
  return useSearch(searchable)
}

interface ListProps {
  datacenter: string
  all: UiService[]
  live: Live<unknown>
  failedOver: ReadonlyMap<string, ListedFailover>
}

function ServiceList({ datacenter, all, live, failedOver }: ListProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const failures = useFailures(datacenter)
  const failingPeers = useFailingPeers(
    datacenter,
    all.some(({ PeerName }) => PeerName),
  )
  const kind = useQueryList('kind')
  const matches = useServiceSearch(datacenter)
  const orders = useOrders('Name')
  const isUnknown = ({ PeerName }: UiService) => failingPeers.has(PeerName)
  const facets = useMemo(
    () => ({
      status: { valuesOf: (service: UiService) => (isUnknown(service) ? ['unknown'] : statusValuesOf(service)) },
      kind: { valuesOf: kindValues },
      source: { valuesOf: ({ ExternalSources }: UiService) => sourceValues(ExternalSources) },
      tag: tagFacet(({ Tags }: UiService) => Tags),
    }),
    [failingPeers],
  )

  // A sidecar's checks count for its service, so it is listed only on request.
  const showsProxies = useQuery('filter') !== '' || kind.includes('connect-proxy')
  const listed = useMemo(() => (showsProxies ? all : all.filter((each) => !isProxy(each))), [all, showsProxies])
  const proxiesOf = useMemo(() => proxyFinder(all), [all])
  const { rows, counts } = useFacets(listed, matches, facets)
  const proxies = useMemo(() => all.filter(isProxy), [all])
  const proxyCount = useFacets(proxies, matches, facets).counts.kind.get('connect-proxy')
  const kindCounts = proxyCount === undefined ? counts.kind : new Map(counts.kind).set('connect-proxy', proxyCount)

  if (all.length === 0) {
    return (
      <Empty
        live={live}
        needs={`${READ_SERVICES} ${READ_NODES}`}
        icon={Boxes}
        title={texts.noServices}
        command="consul services register -name=web -port=8080"
      >
        {texts.noServicesHelp}
      </Empty>
    )
  }
  const columns: Column<UiService>[] = [
    {
      id: 'Name',
      header: common.service,
      sortBy: ({ Name }) => Name,
      cell: (service) => (
        <RowName
          href={serviceLink(datacenter, service.Name, service.PeerName)}
          detail={<Summary service={service} failover={failedOver.get(failoverKey(service.Name, service.PeerName))} />}
        >
          {service.Name}
        </RowName>
      ),
    },
    {
      id: 'Status',
      header: common.health,
      show: 'always',
      width: '200px',
      narrowWidth: '136px',
      sortBy: (service) => (isUnknown(service) ? UNKNOWN_RANK : rankOfService(service)),
      cell: (service) =>
        isUnknown(service) ? (
          <UnknownStatus />
        ) : (
          <div class="catalog-lines">
            <AvailabilityStatus availability={availabilityOrStarting(service)} />
            {service.InstanceHealth && service.InstanceCount > 0 ? (
              <HealthyCount counts={service.InstanceHealth} />
            ) : (
              <CheckCounts counts={countsOfService(service)} />
            )}
          </div>
        ),
    },
    {
      id: 'Since',
      header: texts.since,
      width: '190px',
      cell: (service) =>
        severityOf(availabilityOfService(service)) && (
          <Since onset={failures.onset(withoutMaintenance(failures.ofService(service, proxiesOf(service))))} />
        ),
    },
    {
      id: 'Tags',
      header: common.tags,
      show: 'wide',
      width: '26%',
      cell: ({ Tags }) => <TagList tags={Tags} max={3} />,
    },
  ]
  const kinds = KINDS.filter((value) => kindCounts.has(value) || kind.includes(value))
  return (
    <>
      <Toolbar count={[rows.length, listed.length]}>
        <Search properties={SERVICE_SEARCH} placeholder={texts.serviceSearch} />
        <HealthFilter counts={counts.status} />
        <Filter
          name="kind"
          label={common.kind}
          options={kinds.map((value) => ({ value, label: kindLabel(value), count: kindCounts.get(value) ?? 0 }))}
        />
        <TagFilter counts={counts.tag} />
        <SourceFilter counts={counts.source} />
        <SortMenu options={orders} />
      </Toolbar>
      <Table
        tall
        label={texts.services}
        rows={rows}
        columns={columns}
        keyOf={keyOf}
        defaultSort="Status:asc"
        toneOf={(service) => (isUnknown(service) ? undefined : severityOf(availabilityOfService(service)))}
        empty={<NoMatch />}
      />
      <HiddenNotice live={live} ofInstances />
    </>
  )
}

function Summary({ service, failover }: { service: UiService; failover: ListedFailover | undefined }) {
  const texts = useTexts()
  const { Kind, InstanceCount, GatewayConfig, ExternalSources, PeerName } = service
  const { ConnectedWithProxy, ConnectNative, ConnectedWithGateway } = service
  const mesh = ConnectedWithProxy ? 'proxy' : ConnectNative ? 'native' : ConnectedWithGateway ? 'gateway' : undefined
  const linked = GatewayConfig.AssociatedServiceCount
  return (
    <span class="catalog-summary">
      <FailedOverBadge failover={failover} />
      <span>
        {[texts.instanceCount(InstanceCount), linked && texts.linkedCount(linked)].filter(Boolean).join(', ')}
      </span>
      <MaintenanceBadge counts={service.InstanceHealth} />
      <ServiceBadges kind={Kind} mesh={mesh} sources={ExternalSources} peer={PeerName} />
    </span>
  )
}
