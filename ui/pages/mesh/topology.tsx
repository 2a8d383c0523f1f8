/** The Topology tab of a service: its downstreams and upstreams, with their health, intentions and traffic. */
import { Network } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { ServiceTopology, TopologyEnd } from '../../../src/api/index.ts'
import { rankOfService } from '../../../src/api/overview/availability.ts'
import { Badge, Button, LiveValue, Notice } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { hasMetrics } from '../../metrics/provider.ts'
import type { Stat, StatsByName } from '../../metrics/types.ts'
import { type ServiceMetrics, useServiceMetrics } from '../../metrics/use-service-metrics.ts'
import { linkTo } from '../../router.ts'
import { AvailabilityStatus } from '../catalog/availability-status.tsx'
import { serviceLink } from '../catalog/links.ts'
import type { ServiceTabProps } from '../catalog/service-props.ts'
import { availabilityOrStarting } from '../catalog/starting.ts'
import { Decision } from './decision.tsx'
import { SeriesChart, Stats } from './metrics.tsx'
import { useTexts } from './texts.ts'

/** Number of services shown initially. With a default allow policy there can be thousands. */
const NEIGHBORS_SHOWN = 12

export default function Topology({ route: { datacenter }, name, kind }: ServiceTabProps) {
  const texts = useTexts()
  const live = useLive<ServiceTopology>(
    `/v1/internal/ui/service-topology/${encodeURIComponent(name)}?kind=${kind}&instance-health&dc=${encodeURIComponent(datacenter)}`,
  )
  const { metrics, failure } = useServiceMetrics(name, datacenter, live.value?.Protocol)
  const own = { datacenter, name }
  return (
    <LiveValue live={live}>
      {({ Protocol, TransparentProxy, Upstreams, Downstreams, FilteredByACLs }) => (
        <>
          <div class="topology">
            <Neighbors {...own} ends={Downstreams} isCaller stats={metrics?.downstreams} />
            <section class="topology-self card" aria-label={name}>
              <div class="cluster">
                <h2>{name}</h2>
                {Protocol && <Badge title={texts.protocol}>{Protocol}</Badge>}
                {TransparentProxy && <Badge>{texts.topology.transparent}</Badge>}
              </div>
              {hasMetrics && <OwnMetrics metrics={metrics} failure={failure} />}
            </section>
            <Neighbors {...own} ends={Upstreams} isCaller={false} stats={metrics?.upstreams} />
          </div>
          {[...Upstreams, ...Downstreams].some(({ Source }) => Source === 'default-allow') && (
            <Notice tone="warning">{texts.topology.defaultAllow}</Notice>
          )}
          {FilteredByACLs && <p class="quiet small">{texts.topology.filtered}</p>}
        </>
      )}
    </LiveValue>
  )
}

function OwnMetrics({ metrics, failure }: { metrics: ServiceMetrics | undefined; failure: string | undefined }) {
  const texts = useTexts().metrics
  const hasSeries = metrics !== undefined && metrics.series.data.length > 0
  return (
    <>
      {metrics?.stats.length === 0 && !hasSeries && <p class="quiet">{texts.none}</p>}
      <Stats stats={metrics?.stats ?? []} />
      {hasSeries && <SeriesChart series={metrics.series} />}
      {failure !== undefined && (
        <Notice tone="warning" title={texts.failed}>
          {failure}
        </Notice>
      )}
    </>
  )
}

interface SideProps {
  datacenter: string
  name: string
  isCaller: boolean
}

function Neighbors({
  ends,
  stats,
  ...side
}: SideProps & { ends: readonly TopologyEnd[]; stats: StatsByName | undefined }) {
  const texts = useTexts().topology
  const [showsAll, showAll] = useState(false)
  const title = side.isCaller ? texts.callers : texts.called
  // What is denied or failing comes first, so that it is never among the hidden.
  const isDenied = ({ Intention }: TopologyEnd) => Number(!Intention.Allowed && !Intention.HasPermissions)
  const sorted = ends.toSorted((a, b) => isDenied(b) - isDenied(a) || rankOfService(a) - rankOfService(b))
  const shown = showsAll ? sorted : sorted.slice(0, NEIGHBORS_SHOWN)
  const statsOf = ({ Name, Datacenter }: TopologyEnd) =>
    [`${Name}.default.${Datacenter || side.datacenter}`, Name].map((key) => stats?.[key]).find(Array.isArray) ?? []
  return (
    <section class={side.isCaller ? 'topology-callers' : 'topology-called'} aria-label={title}>
      <h2>{title}</h2>
      {ends.length === 0 ? (
        <p class="topology-none quiet">{side.isCaller ? texts.noCallers : texts.noneCalled}</p>
      ) : (
        <ul>
          {shown.map((end) => (
            <li key={`${end.Name} ${end.PeerName} ${end.Source}`} class="card" data-denied={isDenied(end) === 1}>
              <Neighbor {...side} end={end} stats={statsOf(end)} />
            </li>
          ))}
        </ul>
      )}
      {shown.length < ends.length && <Button onClick={() => showAll(true)}>{texts.showAll(ends.length)}</Button>}
    </section>
  )
}

function Neighbor({
  datacenter,
  name,
  isCaller,
  end,
  stats,
}: SideProps & { end: TopologyEnd; stats: readonly Stat[] }) {
  const texts = useTexts()
  const { Name, PeerName = '', Datacenter, Source, InstanceCount } = end
  const origin = texts.topology.sources[Source as keyof typeof texts.topology.sources]
  const isRemote = PeerName === '' && Datacenter !== '' && Datacenter !== datacenter
  const href =
    Source === 'routing-config'
      ? linkTo(datacenter, ['routing-config', Name])
      : serviceLink(isRemote ? Datacenter : datacenter, Name, PeerName)
  const pair = isCaller
    ? { source: Name, peer: PeerName, group: '', destination: name }
    : { source: name, peer: '', group: '', destination: Name }
  return (
    <>
      <div class="topology-name">
        <AvailabilityStatus availability={availabilityOrStarting(end)} compact />
        <a href={href}>{Name}</a>
        {InstanceCount > 0 && <span class="quiet small">{texts.instances(InstanceCount)}</span>}
      </div>
      <div class="cluster">
        {PeerName !== '' && <Badge icon={Network}>{texts.peer(PeerName)}</Badge>}
        {isRemote && <Badge>{texts.routing.datacenter(Datacenter)}</Badge>}
        {PeerName !== '' && !isCaller ? (
          <Badge>{texts.topology.byPeer}</Badge>
        ) : (
          <Decision datacenter={datacenter} service={name} pair={pair} intention={end.Intention} />
        )}
        {origin && <span class="quiet small">{origin}</span>}
      </div>
      <Stats stats={stats} />
    </>
  )
}
