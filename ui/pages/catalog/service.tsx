/** A service's page: its header and tabs. The tabs about the mesh are loaded from `../mesh`. */

import { Boxes, ExternalLink, Tags } from 'lucide-preact'
import type { ComponentType } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { CheckServiceNode } from '../../../src/api/index.ts'
import { availabilityOf, countInstances } from '../../../src/api/overview/availability.ts'
import { isProxy } from '../../../src/api/overview/failures.ts'
import { countChecks, worstOf } from '../../../src/api/overview/health.ts'
import {
  Button,
  Card,
  compareText,
  Empty,
  escapeItem,
  Icon,
  LiveValue,
  Loading,
  Notice,
  PageHeader,
  Tabs,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useDatacenters } from '../../datacenters.ts'
import { linkTo, type Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { Callers } from '../callers/index.tsx'
import { useCallerTexts } from '../callers/texts.ts'
import { HistoryLink } from '../history/link.tsx'
import { SERVICE_TABS } from '../mesh/service-tabs.ts'
import { AvailabilityStatus, HealthyCount, MaintenanceBadge } from './availability-status.tsx'
import { DnsTab } from './dns.tsx'
import { AbsentDrains } from './drains.tsx'
import { FailedOverBadge, FailedOverNotice, useFailovers } from './failed-over.tsx'
import { FailoverTab } from './failover.tsx'
import { sourceOf, tally } from './filters.ts'
import { InstancePage } from './instance.tsx'
import { InstanceList } from './instance-list.tsx'
import { failsBySidecar, type Instance, withProxies } from './instances.ts'
import { serviceLink } from './links.ts'
import { HiddenNotice, ServiceBadges } from './parts.tsx'
import { useFailures, useRead } from './reads.ts'
import { useMissingRule } from './rules.ts'
import type { ServiceProps, ServiceTabProps } from './service-props.ts'
import { conditionOrStarting } from './starting.ts'
import { useTexts } from './texts.ts'

type MeshTab = keyof typeof SERVICE_TABS
const TABS = [
  'instances',
  'topology',
  'upstreams',
  'services',
  'intentions',
  'routing',
  'dns',
  'failover',
  'tags',
  'callers',
] as const
type Tab = (typeof TABS)[number]

/** The servers' own service, which is never part of the mesh. */
const CONSUL = 'consul'

/** `services/NAME/TAB`, and `services/NAME/instances/NODE/ID/TAB` for an instance. */
export default function Service({ route }: { route: Route }) {
  const [, name = '', first = '', ...rest] = route.path
  const peer = route.query.get('peer') || undefined
  const escaped = encodeURIComponent(name)
  const own = useRead<CheckServiceNode[]>(route.datacenter, `health/service/${escaped}`, { peer })
  const endpoints = useRead<CheckServiceNode[]>(route.datacenter, `health/connect/${escaped}`, { peer })
  const isLoading = endpoints.value === undefined && endpoints.failure === undefined
  const value = useMemo(() => {
    // Without its proxy's checks, a failing instance could look healthy.
    if (own.value === undefined || isLoading) return undefined
    // A peer may export only the mesh endpoints of a service.
    const instances = own.value.length === 0 && peer ? (endpoints.value ?? []) : own.value
    return withProxies(instances, endpoints.value ?? [])
  }, [own.value, endpoints.value, isLoading, peer])
  // Without `service:read`, the instances are merely filtered, and the page names the missing permission.
  const failure = own.failure ?? (endpoints.forbidden ? undefined : endpoints.failure)
  const props = { route, name, peer, live: { ...own, value, failure, filtered: own.filtered || endpoints.filtered } }

  const tab = TABS.find((each) => each === (first || 'instances'))
  // Early versions of Consul's UI had `services/NAME/NODE/ID`.
  const [node, id, instanceTab = ''] = tab === undefined ? [first, ...rest] : tab === 'instances' ? rest : []
  if (node && id) return <InstancePage {...props} node={node} id={id} tab={instanceTab} />
  const hasEndpoints = Boolean(endpoints.value?.length)
  return (
    <Frame
      key={`${route.datacenter}/${peer}/${name}`}
      {...props}
      {...{ tab: tab ?? 'instances', rest, hasEndpoints }}
    />
  )
}

function Frame(props: ServiceProps & { tab: Tab; rest: readonly string[]; hasEndpoints: boolean }) {
  const { route, name, peer, live, tab, rest, hasEndpoints } = props
  const { datacenter } = route
  const texts = useTexts()
  const instances = live.value ?? []
  // Outlives a reload of the instances, which must not unmount a form in a tab.
  const knownKind = useRef<string | undefined>(undefined)
  if (live.value !== undefined || live.failure !== undefined)
    knownKind.current = instances[0]?.Service.Kind ?? (instances.length > 0 ? '' : (knownKind.current ?? ''))
  const kind = knownKind.current
  const isEntry = kind === 'ingress-gateway' || kind === 'api-gateway'
  const isLocal = peer === undefined
  const isPlain = isLocal && kind === '' && name !== CONSUL
  const failovers = useFailovers(datacenter, isLocal ? name : undefined)
  const failover = failovers.value?.[0]
  const isFederated = useDatacenters().length > 1
  const offered: Record<Tab, boolean> = {
    instances: true,
    topology: isLocal && (isEntry || (isPlain && hasEndpoints)),
    upstreams: isLocal && isEntry,
    services: isLocal && kind === 'terminating-gateway',
    intentions: isPlain || (isLocal && isEntry),
    routing: isPlain,
    dns: true,
    failover: failover !== undefined || (isFederated && name !== CONSUL && failovers.value !== undefined),
    tags: true,
    callers: isLocal && !settings.snapshot,
  }
  const mesh = instances.some(({ proxy }) => proxy)
    ? 'proxy'
    : instances.some(({ Service }) => Service.Connect?.Native)
      ? 'native'
      : hasEndpoints && isLocal
        ? 'gateway'
        : undefined
  const sources = instances.map(({ Service }) => sourceOf(Service))
  return (
    <>
      <PageHeader
        title={name}
        crumbs={[{ label: texts.services, href: linkTo(datacenter, ['services']) }]}
        badges={
          <>
            <ServiceBadges kind={kind} mesh={mesh} sources={sources} peer={peer} />
            <FailedOverBadge failover={failover} />
          </>
        }
        description={instances.length > 0 && <Summary datacenter={datacenter} instances={instances} />}
        actions={
          <>
            {isLocal && dashboardLinks(datacenter, name)}
            <HistoryLink datacenter={datacenter} service={name} peer={peer} />
          </>
        }
      />
      <Tabs
        label={name}
        tabs={TABS.map(
          (each) =>
            (offered[each] || each === tab) && {
              label: each === 'callers' ? useCallerTexts.current().title : texts.serviceTabs[each],
              href: serviceLink(datacenter, name, peer, each),
              current: each === tab,
              count: each === 'instances' ? instances.length || undefined : undefined,
            },
        )}
      />
      {(tab === 'instances' || tab === 'failover') && <FailedOverNotice failover={failover} />}
      {tab === 'instances' && isLocal && <AbsentDrains datacenter={datacenter} service={name} />}
      {tab === 'instances' && <InstancesTab {...props} isOutsideMesh={isPlain && !hasEndpoints} />}
      {tab === 'dns' && <DnsTab datacenter={datacenter} name={name} peer={peer} />}
      {tab === 'tags' && <LiveValue live={live}>{(all) => <TagsTab {...props} instances={all} />}</LiveValue>}
      {tab !== 'instances' &&
        tab !== 'dns' &&
        tab !== 'tags' &&
        (!isLocal ? (
          <Notice>{texts.importedHelp}</Notice>
        ) : tab === 'failover' ? (
          <FailoverTab
            datacenter={datacenter}
            name={name}
            live={failovers}
            tags={[...new Set(instances.flatMap(({ Service }) => Service.Tags ?? []))]}
          />
        ) : tab === 'callers' ? (
          <Callers datacenter={datacenter} of={{ service: name }} />
        ) : kind === undefined ? (
          <Loading />
        ) : (
          <LazyTab key={tab} tab={tab} route={route} name={name} kind={kind} rest={rest} />
        ))}
    </>
  )
}

function Summary({ datacenter, instances }: { datacenter: string; instances: readonly Instance[] }) {
  const texts = useTexts()
  const health = worstOf(countChecks(instances.flatMap(({ Checks }) => Checks)))
  const counts = countInstances(instances)
  const bySidecar = instances.filter(failsBySidecar).length
  const starting = instances.filter(({ Checks }) => conditionOrStarting(Checks) === 'starting').length
  const { Node, Service } = instances[0]!
  const destination = isProxy(Service) && Service.Proxy.DestinationServiceName
  return (
    <span class="cluster">
      <AvailabilityStatus
        availability={
          starting > 0 && starting === counts.Critical ? 'starting' : availabilityOf(counts, health, bySidecar)
        }
      />
      <HealthyCount counts={counts} />
      <MaintenanceBadge counts={counts} />
      {destination && (
        <span>
          {texts.proxyOf} <a href={serviceLink(datacenter, destination, Node.PeerName)}>{destination}</a>
        </span>
      )}
    </span>
  )
}

function InstancesTab({ route, name, peer, live, isOutsideMesh }: ServiceProps & { isOutsideMesh: boolean }) {
  const texts = useTexts()
  const failures = useFailures(route.datacenter, { service: name, peer })
  const needs = useMissingRule(route.datacenter, name, peer)
  return (
    <LiveValue live={live}>
      {(instances) =>
        instances.length === 0 ? (
          <Empty live={live} needs={needs} icon={Boxes} title={texts.noInstances}>
            {texts.noInstancesHelp}
          </Empty>
        ) : (
          <>
            <InstanceList datacenter={route.datacenter} instances={instances} failures={failures} of="service" />
            <HiddenNotice live={live} ofInstances />
            {isOutsideMesh && <p class="quiet small">{texts.outsideMesh}</p>}
          </>
        )
      }
    </LiveValue>
  )
}

function TagsTab({ route, name, peer, instances }: ServiceProps & { instances: readonly Instance[] }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const tags = [...tally(instances, ({ Service }) => [...new Set(Service.Tags)])].sort(([a], [b]) => compareText(a, b))
  if (tags.length === 0) return <Empty icon={Tags} title={texts.noTags} />
  return (
    <Card flush>
      <ul class="item-list" aria-label={common.tags}>
        {tags.map(([tag, count]) => (
          <li key={tag} class="catalog-heading">
            {tag === '' ? (
              '""'
            ) : (
              <a href={linkTo(route.datacenter, ['services', name, 'instances'], { peer, tag: escapeItem(tag) })}>
                {tag}
              </a>
            )}
            <span class="quiet">{texts.instanceCount(count)}</span>
          </li>
        ))}
      </ul>
    </Card>
  )
}

function LazyTab({ tab, ...props }: ServiceTabProps & { tab: MeshTab }) {
  const common = useCommonTexts()
  const [loaded, setLoaded] = useState<{ Content?: ComponentType<ServiceTabProps>; failure?: string }>({})
  useEffect(() => {
    SERVICE_TABS[tab]().then(
      (module) => setLoaded({ Content: module.default }),
      (error: unknown) => setLoaded({ failure: String(error) }),
    )
  }, [tab])
  const { Content, failure } = loaded
  if (Content !== undefined) return <Content {...props} />
  if (failure === undefined) return <Loading />
  return (
    <Notice
      tone="critical"
      title={common.failed}
      actions={<Button onClick={() => location.reload()}>{common.refresh}</Button>}
    >
      {failure}
    </Notice>
  )
}

/** Links to external dashboards (`ui_config.dashboard_url_templates`). */
function dashboardLinks(datacenter: string, name: string) {
  const variables = new Map([
    ['Service.Name', name],
    ['Service.Namespace', 'default'],
    ['Service.Partition', 'default'],
    ['Datacenter', datacenter],
  ])
  const links = Object.entries(settings.dashboards).map(([title, template]) => {
    const url = template.replace(/\{\{\s*([\w.]+)\s*\}\}/g, (_, key: string) =>
      encodeURIComponent(variables.get(key) ?? ''),
    )
    return (
      <a key={title} class="button" href={url} target="_blank" rel="noreferrer">
        <Icon of={ExternalLink} />
        {title}
      </a>
    )
  })
  return links.length > 0 && links
}
