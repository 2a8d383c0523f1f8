/** Mesh topology of a service: its downstreams and upstreams, with their health, intentions and traffic. */
import { useState } from 'preact/hooks'
import type { ServiceTopology, TopologyEnd, TopologyKind } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { ActionButton } from '../../components/action.tsx'
import { HealthOf } from '../../components/health.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { useLive } from '../../live.ts'
import { hasMetrics, type Stat, type StatsByName } from '../../metrics/provider.ts'
import { type ServiceMetrics, useServiceMetrics } from '../../metrics/use-service-metrics.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'
import { SeriesChart, Stats } from './metrics.tsx'

/** Number of services shown initially. With a default allow policy there can be thousands. */
const NEIGHBOURS_SHOWN = 12

interface Props {
  route: Route
  name: string
  kind: TopologyKind
}

export function Topology({ route, name, kind }: Props) {
  const texts = useTexts()
  const dc = encodeURIComponent(route.datacenter)
  const live = useLive<ServiceTopology>(
    `/v1/internal/ui/service-topology/${encodeURIComponent(name)}?kind=${kind}&dc=${dc}`,
  )
  const { metrics, failure } = useServiceMetrics(name, route.datacenter, live.value?.Protocol)
  return (
    <section aria-labelledby="mesh">
      <h2 id="mesh">{texts.topology.title}</h2>
      <LiveValue live={live}>
        {({ Protocol, TransparentProxy, Upstreams, Downstreams, FilteredByACLs }) => (
          <>
            <div class="mesh">
              <Neighbours route={route} name={name} ends={Downstreams} isCaller stats={metrics?.downstreams} />
              <div class="self">
                <h3>{name}</h3>
                <p class="quiet">
                  {[Protocol, TransparentProxy ? texts.topology.transparent : ''].filter(Boolean).join(' · ')}
                </p>
                {hasMetrics ? <OwnMetrics metrics={metrics} failure={failure} /> : null}
              </div>
              <Neighbours route={route} name={name} ends={Upstreams} stats={metrics?.upstreams} />
            </div>
            {FilteredByACLs ? <p class="quiet">{texts.topology.filtered}</p> : null}
          </>
        )}
      </LiveValue>
    </section>
  )
}

function OwnMetrics({ metrics, failure }: { metrics: ServiceMetrics | undefined; failure: string | undefined }) {
  const texts = useTexts()
  return (
    <>
      {metrics === undefined ? null : metrics.stats.length === 0 && metrics.series.data.length === 0 ? (
        <p class="quiet">{texts.metrics.none}</p>
      ) : (
        <>
          <Stats stats={metrics.stats} />
          {metrics.series.data.length === 0 ? null : <SeriesChart series={metrics.series} />}
        </>
      )}
      {failure === undefined ? null : (
        <p class="notice warning" role="status">
          {texts.metrics.failed} {failure}
        </p>
      )}
    </>
  )
}

interface NeighboursProps {
  route: Route
  name: string
  ends: readonly TopologyEnd[]
  isCaller?: boolean
  stats: StatsByName | undefined
}

function Neighbours({ route, name, ends, isCaller = false, stats }: NeighboursProps) {
  const texts = useTexts()
  const [showsAll, showAll] = useState(false)
  const shown = showsAll ? ends : ends.slice(0, NEIGHBOURS_SHOWN)
  return (
    <div class={isCaller ? 'callers' : 'called'}>
      <h3>{isCaller ? texts.topology.callers : texts.topology.called}</h3>
      {ends.length === 0 ? <p class="quiet">{texts.topology[isCaller ? 'noCallers' : 'noneCalled']}</p> : null}
      <ul class="plain">
        {shown.map((end) => (
          <li key={`${end.Name} ${end.Source}`}>
            <Neighbour route={route} name={name} end={end} isCaller={isCaller} stats={statsFor(end, route, stats)} />
          </li>
        ))}
      </ul>
      {shown.length < ends.length ? (
        <button type="button" onClick={() => showAll(true)}>
          {texts.topology.showAll(ends.length)}
        </button>
      ) : null}
    </div>
  )
}

function statsFor({ Name, Datacenter }: TopologyEnd, route: Route, stats: StatsByName | undefined): readonly Stat[] {
  return stats?.[`${Name}.default.${Datacenter || route.datacenter}`] ?? stats?.[Name] ?? []
}

interface NeighbourProps {
  route: Route
  name: string
  end: TopologyEnd
  isCaller: boolean
  stats: readonly Stat[]
}

function Neighbour({ route, name, end, isCaller, stats }: NeighbourProps) {
  const texts = useTexts()
  const [source, destination] = isCaller ? [end.Name, name] : [name, end.Name]
  const counts = { passing: end.ChecksPassing, warning: end.ChecksWarning, critical: end.ChecksCritical }
  const sourceText = texts.topology.sources[end.Source as keyof typeof texts.topology.sources]
  return (
    <>
      <a class="end" href={linkTo(end.Datacenter || route.datacenter, ['services', end.Name])}>
        <HealthOf counts={counts} />
        <strong>{end.Name}</strong>
        {end.InstanceCount > 0 ? <span class="quiet">{texts.services.instances(end.InstanceCount)}</span> : null}
      </a>
      <p>
        <Decision route={route} source={source} destination={destination} intention={end.Intention} />
        {sourceText === undefined ? null : <span class="quiet"> {sourceText}</span>}
      </p>
      {stats.length === 0 ? null : <Stats stats={stats} />}
    </>
  )
}

interface DecisionProps {
  route: Route
  source: string
  destination: string
  intention: TopologyEnd['Intention']
}

function Decision({ route, source, destination, intention }: DecisionProps) {
  const texts = useTexts()
  if (intention.HasPermissions) {
    const entry = linkTo(route.datacenter, ['config', 'service-intentions', destination])
    return <a href={entry}>{texts.intentions.byRequest}</a>
  }
  if (intention.Allowed) return <span class="passing">✓ {texts.topology.allowed}</span>
  return (
    <>
      <a class="critical" href={linkTo(route.datacenter, ['intentions'], { filter: destination })}>
        ✕ {texts.topology.denied}
      </a>{' '}
      {/* An exact deny intention is deliberate, so do not offer to override it. */}
      {intention.HasExact ? null : <AllowButton route={route} source={source} destination={destination} />}
    </>
  )
}

function AllowButton({ route, source, destination }: Omit<DecisionProps, 'intention'>) {
  const texts = useTexts()
  if (!usePermission(route.datacenter, 'intention', 'write', destination)) return null
  const allow = () => agentOf(route.datacenter).intention.upsert(source, destination, { Action: 'allow' })
  return <ActionButton perform={allow}>{texts.topology.allow(source, destination)}</ActionButton>
}
