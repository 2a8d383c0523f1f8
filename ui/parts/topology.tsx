/** Mesh topology of a service: its downstreams and upstreams, with their health, intentions and traffic. */
import { useState } from 'preact/hooks'
import type { ServiceTopology, TopologyEnd, TopologyKind } from '../../src/api/index.ts'
import { agentOf } from '../agent.ts'
import { useLive } from '../live.ts'
import { useMay } from '../may.ts'
import { hasMetrics, type Stat, type StatsByName } from '../metrics/provider.ts'
import { type Figures, useFigures } from '../metrics/use-figures.ts'
import { linkTo, type Place } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { Act } from './act.tsx'
import { SeriesChart, Stats } from './figures.tsx'
import { HealthOf } from './health.tsx'
import { Shown } from './shown.tsx'

/** Number of services shown initially. With a default allow policy there can be thousands. */
const NEIGHBOURS_SHOWN = 12

interface Props {
  place: Place
  name: string
  kind: TopologyKind
}

export function Topology({ place, name, kind }: Props) {
  const texts = useTexts()
  const dc = encodeURIComponent(place.datacenter)
  const live = useLive<ServiceTopology>(
    `/v1/internal/ui/service-topology/${encodeURIComponent(name)}?kind=${kind}&dc=${dc}`,
  )
  const { figures, failure } = useFigures(name, place.datacenter, live.value?.Protocol)
  return (
    <section aria-labelledby="mesh">
      <h2 id="mesh">{texts.topology.title}</h2>
      <Shown live={live}>
        {({ Protocol, TransparentProxy, Upstreams, Downstreams, FilteredByACLs }) => (
          <>
            <div class="mesh">
              <Neighbours place={place} name={name} ends={Downstreams} isCaller stats={figures?.downstreams} />
              <div class="self">
                <h3>{name}</h3>
                <p class="quiet">
                  {[Protocol, TransparentProxy ? texts.topology.transparent : ''].filter(Boolean).join(' · ')}
                </p>
                {hasMetrics ? <OwnMetrics figures={figures} failure={failure} /> : null}
              </div>
              <Neighbours place={place} name={name} ends={Upstreams} stats={figures?.upstreams} />
            </div>
            {FilteredByACLs ? <p class="quiet">{texts.topology.filtered}</p> : null}
          </>
        )}
      </Shown>
    </section>
  )
}

function OwnMetrics({ figures, failure }: { figures: Figures | undefined; failure: string | undefined }) {
  const texts = useTexts()
  return (
    <>
      {figures === undefined ? null : figures.stats.length === 0 && figures.series.data.length === 0 ? (
        <p class="quiet">{texts.figures.none}</p>
      ) : (
        <>
          <Stats stats={figures.stats} />
          {figures.series.data.length === 0 ? null : <SeriesChart series={figures.series} />}
        </>
      )}
      {failure === undefined ? null : (
        <p class="notice warning" role="status">
          {texts.figures.failed} {failure}
        </p>
      )}
    </>
  )
}

interface NeighboursProps {
  place: Place
  name: string
  ends: readonly TopologyEnd[]
  isCaller?: boolean
  stats: StatsByName | undefined
}

function Neighbours({ place, name, ends, isCaller = false, stats }: NeighboursProps) {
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
            <Neighbour place={place} name={name} end={end} isCaller={isCaller} stats={statsFor(end, place, stats)} />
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

function statsFor({ Name, Datacenter }: TopologyEnd, place: Place, stats: StatsByName | undefined): readonly Stat[] {
  return stats?.[`${Name}.default.${Datacenter || place.datacenter}`] ?? stats?.[Name] ?? []
}

interface NeighbourProps {
  place: Place
  name: string
  end: TopologyEnd
  isCaller: boolean
  stats: readonly Stat[]
}

function Neighbour({ place, name, end, isCaller, stats }: NeighbourProps) {
  const texts = useTexts()
  const [source, destination] = isCaller ? [end.Name, name] : [name, end.Name]
  const counts = { passing: end.ChecksPassing, warning: end.ChecksWarning, critical: end.ChecksCritical }
  const sourceText = texts.topology.sources[end.Source as keyof typeof texts.topology.sources]
  return (
    <>
      <a class="end" href={linkTo(end.Datacenter || place.datacenter, ['services', end.Name])}>
        <HealthOf counts={counts} />
        <strong>{end.Name}</strong>
        {end.InstanceCount > 0 ? <span class="quiet">{texts.services.instances(end.InstanceCount)}</span> : null}
      </a>
      <p>
        <Decision place={place} source={source} destination={destination} intention={end.Intention} />
        {sourceText === undefined ? null : <span class="quiet"> {sourceText}</span>}
      </p>
      {stats.length === 0 ? null : <Stats stats={stats} />}
    </>
  )
}

interface DecisionProps {
  place: Place
  source: string
  destination: string
  intention: TopologyEnd['Intention']
}

function Decision({ place, source, destination, intention }: DecisionProps) {
  const texts = useTexts()
  if (intention.HasPermissions) {
    const entry = linkTo(place.datacenter, ['config', 'service-intentions', destination])
    return <a href={entry}>{texts.intentions.byRequest}</a>
  }
  if (intention.Allowed) return <span class="passing">✓ {texts.topology.allowed}</span>
  return (
    <>
      <a class="critical" href={linkTo(place.datacenter, ['intentions'], { filter: destination })}>
        ✕ {texts.topology.denied}
      </a>{' '}
      {/* An exact deny intention is deliberate, so do not offer to override it. */}
      {intention.HasExact ? null : <AllowButton place={place} source={source} destination={destination} />}
    </>
  )
}

function AllowButton({ place, source, destination }: Omit<DecisionProps, 'intention'>) {
  const texts = useTexts()
  if (!useMay(place.datacenter, 'intention', 'write', destination)) return null
  const allow = () => agentOf(place.datacenter).intention.upsert(source, destination, { Action: 'allow' })
  return <Act act={allow}>{texts.topology.allow(source, destination)}</Act>
}
