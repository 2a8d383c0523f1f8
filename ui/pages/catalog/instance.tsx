/** A service instance's page: its checks, its proxy's upstreams and exposed paths, its addresses and metadata. */

import { Route as RouteIcon, SearchX } from 'lucide-preact'
import type { CheckServiceNode } from '../../../src/api/index.ts'
import { isProxy } from '../../../src/api/overview/failures.ts'
import {
  Badge,
  Card,
  Copy,
  Empty,
  Facts,
  LiveValue,
  MoreFields,
  NoMatch,
  PageHeader,
  RowName,
  Table,
  Tabs,
  TagList,
  Toolbar,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'
import { unshown } from '../../unshown.ts'
import { InstanceActions } from './actions.tsx'
import { CheckList } from './check-list.tsx'
import { AbsentDrains, isSameName } from './drains.tsx'
import { addressOf, hostPort, type Searchable } from './filters.ts'
import { InstanceBadges } from './instance-list.tsx'
import type { Instance } from './instances.ts'
import { instanceLink, nodeLink, serviceLink } from './links.ts'
import { ConditionStatus, LIST_PARAMETERS, MetaCard, PeerBadge, Search, useSearch } from './parts.tsx'
import { useFailures } from './reads.ts'
import { useMissingRule } from './rules.ts'
import type { ServiceProps } from './service-props.ts'
import { conditionOrStarting } from './starting.ts'
import { useTexts } from './texts.ts'

const TABS = ['health-checks', 'upstreams', 'exposed-paths', 'addresses', 'metadata'] as const
const LOOPBACK = '127.0.0.1'
const UPSTREAM_SHOWN = [
  ...['DestinationType', 'DestinationName', 'DestinationPeer', 'DestinationNamespace', 'DestinationPartition'],
  ...['Datacenter', 'LocalBindAddress', 'LocalBindPort', 'LocalBindSocketPath', 'LocalBindSocketMode'],
]

type Upstream = NonNullable<CheckServiceNode['Service']['Proxy']['Upstreams']>[number]

interface Props {
  datacenter: string
  instance: Instance
}

export function InstancePage(props: ServiceProps & { node: string; id: string; tab: string }) {
  const { route, name, peer, live, node, id, tab } = props
  const { datacenter } = route
  const texts = useTexts()
  const needs = useMissingRule(datacenter, name, peer, node)
  const instance = live.value?.find(({ Node, Service }) => isSameName(Node.Node, node) && isSameName(Service.ID, id))
  return (
    <>
      <PageHeader
        title={id}
        crumbs={[
          { label: texts.services, href: linkTo(datacenter, ['services']) },
          { label: name, href: serviceLink(datacenter, name, peer) },
        ]}
        badges={
          instance && (
            <>
              <ConditionStatus condition={conditionOrStarting(instance.Checks)} />
              <InstanceBadges instance={instance} peer={peer} />
            </>
          )
        }
      />
      {!peer && live.value && !instance && <AbsentDrains {...{ datacenter, node, id }} />}
      <LiveValue live={live}>
        {() =>
          instance === undefined ? (
            <Empty live={live} needs={needs} icon={SearchX} title={texts.instanceMissing}>
              {texts.instanceMissingHelp}
            </Empty>
          ) : (
            <Details datacenter={datacenter} instance={instance} tab={TABS.find((each) => each === tab) ?? TABS[0]} />
          )
        }
      </LiveValue>
    </>
  )
}

function Details({ datacenter, instance, tab }: Props & { tab: (typeof TABS)[number] }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { Node, Service, Checks, proxy } = instance
  const failures = useFailures(datacenter, { node: Node.Node, peer: Node.PeerName })
  const config = (proxy ?? instance).Service.Proxy
  const hasProxy = proxy !== undefined || isProxy(Service)
  const destination = isProxy(Service) && config.DestinationServiceName
  const counts: Partial<Record<string, number>> = {
    'health-checks': Checks.length,
    upstreams: config?.Upstreams?.length ?? 0,
    'exposed-paths': config?.Expose?.Paths?.length ?? 0,
  }
  return (
    <>
      <Facts
        inline
        facts={[
          [common.node, <a href={nodeLink(datacenter, Node.Node, Node.PeerName)}>{Node.Node}</a>],
          [common.address, <Copy text={addressOf(instance)} what={common.address} />],
          [
            texts.ports,
            Service.Ports?.map(({ Name, Port, Default }) => `${Name} ${Port}${Default ? texts.defaultPort : ''}`).join(
              ', ',
            ),
          ],
          [texts.locality, [Service.Locality?.Region, Service.Locality?.Zone].filter(Boolean).join(' / ')],
          [texts.proxy, proxy && <a href={instanceLink(datacenter, proxy)}>{proxy.Service.ID}</a>],
          [
            texts.proxyOf,
            destination && <a href={serviceLink(datacenter, destination, Node.PeerName)}>{destination}</a>,
          ],
          [texts.proxyMode, hasProxy && config.Mode],
        ]}
      />
      <InstanceActions datacenter={datacenter} instance={instance} />
      <Tabs
        label={Service.ID}
        tabs={TABS.map(
          (each) =>
            (hasProxy || each === tab || (each !== 'upstreams' && each !== 'exposed-paths')) && {
              label: texts.instanceTabs[each],
              href: instanceLink(datacenter, instance, each),
              current: each === tab,
              count: counts[each],
            },
        )}
      />
      {tab === 'health-checks' && <CheckList datacenter={datacenter} checks={Checks} failures={failures} />}
      {tab === 'upstreams' && <Upstreams datacenter={datacenter} instance={instance} />}
      {tab === 'exposed-paths' && <ExposedPaths datacenter={datacenter} instance={instance} />}
      {tab === 'addresses' && <Addresses datacenter={datacenter} instance={instance} />}
      {tab === 'metadata' && (
        <>
          <Card title={common.tags}>
            {Service.Tags?.length ? <TagList tags={Service.Tags} /> : <p class="quiet">{common.none}</p>}
          </Card>
          <MetaCard title={common.meta} meta={Service.Meta} />
          <Card title={texts.weights}>
            <Facts
              facts={[
                [common.healths.passing, Service.Weights?.Passing],
                [common.healths.warning, Service.Weights?.Warning],
              ]}
            />
          </Card>
        </>
      )}
    </>
  )
}

const bindAddressOf = ({ LocalBindSocketPath, LocalBindAddress, LocalBindPort }: Upstream) =>
  LocalBindSocketPath || (LocalBindPort ? hostPort(LocalBindAddress || LOOPBACK, LocalBindPort) : '')

const UPSTREAM_SEARCH: Searchable<Upstream> = {
  DestinationName: ({ DestinationName }) => [DestinationName],
  LocalBindAddress: (upstream) => [bindAddressOf(upstream)],
  LocalBindPort: ({ LocalBindPort }) => [String(LocalBindPort)],
}

function Upstreams({ datacenter, instance }: Props) {
  const texts = useTexts()
  const matches = useSearch(UPSTREAM_SEARCH)
  const config = (instance.proxy ?? instance).Service.Proxy
  const all = config?.Upstreams ?? []
  const help = config?.Mode === 'transparent' ? texts.transparentHelp : texts.noUpstreamsHelp
  if (all.length === 0) {
    return (
      <Empty icon={RouteIcon} title={texts.noUpstreams}>
        {help}
      </Empty>
    )
  }
  const rows = all.filter(matches)
  const isQuery = ({ DestinationType }: Upstream) => DestinationType === 'prepared_query'
  return (
    <>
      <Toolbar count={[rows.length, all.length]}>
        <Search properties={UPSTREAM_SEARCH} placeholder={texts.upstreamSearch} />
      </Toolbar>
      <Table
        wrap
        label={texts.instanceTabs.upstreams}
        rows={rows}
        keyOf={(upstream) => String(all.indexOf(upstream))}
        defaultSort="DestinationName:asc"
        empty={<NoMatch clears={LIST_PARAMETERS} />}
        columns={[
          {
            id: 'DestinationName',
            header: texts.destination,
            sortBy: (row) => row.DestinationName,
            cell: (row) => (
              <RowName
                href={
                  isQuery(row)
                    ? linkTo(row.Datacenter || datacenter, ['queries'], { filter: row.DestinationName })
                    : serviceLink(row.Datacenter || datacenter, row.DestinationName, row.DestinationPeer)
                }
                badges={isQuery(row) ? <Badge>{texts.preparedQuery}</Badge> : <PeerBadge peer={row.DestinationPeer} />}
              >
                {row.DestinationName}
              </RowName>
            ),
          },
          {
            id: 'Datacenter',
            header: texts.datacenter,
            cell: (row) => !row.DestinationPeer && (row.Datacenter || datacenter),
          },
          {
            id: 'Address',
            header: texts.localAddress,
            cell: (row) => (
              <>
                {bindAddressOf(row) && <Copy text={bindAddressOf(row)} what={texts.localAddress} />}{' '}
                {row.LocalBindSocketMode}
                <MoreFields names={unshown(row, UPSTREAM_SHOWN)} />
              </>
            ),
          },
        ]}
      />
      {config.Mode === 'transparent' && <p class="quiet small">{help}</p>}
    </>
  )
}

function ExposedPaths({ instance }: Props) {
  const texts = useTexts()
  const proxy = instance.proxy ?? instance
  const host = proxy.Service.Address || proxy.Node.Address
  return (
    <Table
      wrap
      label={texts.instanceTabs['exposed-paths']}
      rows={proxy.Service.Proxy?.Expose?.Paths ?? []}
      keyOf={({ ListenerPort, Path }) => `${ListenerPort}${Path}`}
      empty={
        <Empty icon={RouteIcon} title={texts.noExposedPaths}>
          {texts.noExposedPathsHelp}
        </Empty>
      }
      columns={[
        { id: 'Path', header: texts.path, cell: ({ Path }) => <code>{Path}</code> },
        { id: 'Protocol', header: texts.protocol, cell: ({ Protocol }) => Protocol || 'http' },
        {
          id: 'Listener',
          header: texts.listener,
          cell: ({ ListenerPort, Path }) => <Copy text={hostPort(host, ListenerPort) + Path} what={texts.listener} />,
        },
        { id: 'LocalPathPort', header: texts.localPort, cell: ({ LocalPathPort }) => LocalPathPort },
      ]}
    />
  )
}

function Addresses({ instance }: Props) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { Node, Service } = instance
  const rows = [
    { name: texts.mainAddress, address: addressOf(instance) },
    ...(Service.Ports ?? []).map(({ Name, Port }) => ({
      name: texts.namedPort(Name),
      address: hostPort(Service.Address || Node.Address, Port),
    })),
    ...Object.entries(Service.TaggedAddresses ?? {}).map(([name, { Address, Port }]) => ({
      name,
      address: hostPort(Address, Port),
    })),
  ]
  return (
    <Table
      wrap
      label={texts.instanceTabs.addresses}
      rows={rows}
      keyOf={(row) => String(rows.indexOf(row))}
      columns={[
        { id: 'Name', header: common.name, cell: ({ name }) => name },
        { id: 'Address', header: common.address, cell: ({ address }) => <Copy text={address} what={common.address} /> },
      ]}
    />
  )
}
