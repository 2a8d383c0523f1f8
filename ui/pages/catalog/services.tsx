/** Lists the services of a datacenter with a health summary. */
import type { UiService } from '../../../src/api/index.ts'
import { HEALTHS, type HealthCounts, HealthOf, worst } from '../../components/health.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Rows } from '../../components/rows.tsx'
import { Choice, Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

const ROW_PX = 56

export function Services({ route }: { route: Route }) {
  const texts = useTexts()
  const live = useLive<UiService[]>(`/v1/internal/ui/services?dc=${encodeURIComponent(route.datacenter)}`)
  const filter = route.query.get('filter') ?? ''
  const status = route.query.get('status') ?? ''
  return (
    <>
      <h1>{texts.services.title}</h1>
      <div class="tools">
        <Search value={filter} help={texts.services.searchHelp} />
        <Choice
          name="status"
          value={status}
          label={texts.common.status}
          options={[['', texts.common.all], ...HEALTHS.map((health) => [health, texts.health[health]] as const)]}
        />
      </div>
      <LiveValue live={live}>
        {(all) => {
          // Hide proxies unless searching, since their health is included in that of their services.
          const services = filter === '' ? all.filter(({ Kind }) => Kind !== 'connect-proxy') : all
          const found = services.filter(
            (each) => matches(each, filter) && (status === '' || worst(countsOf(each)) === status),
          )
          if (services.length === 0) return <p class="quiet">{texts.common.nothing}</p>
          return (
            <>
              <p class="quiet" aria-live="polite">
                {found.length === 0 ? texts.common.noMatch : texts.common.count(found.length, services.length)}
              </p>
              <Rows
                items={found}
                height={ROW_PX}
                keyOf={({ Name, PeerName = '' }) => `${PeerName}/${Name}`}
                label={texts.services.title}
              >
                {(service) => <ServiceRow service={service} datacenter={route.datacenter} />}
              </Rows>
            </>
          )
        }}
      </LiveValue>
    </>
  )
}

function ServiceRow({ service, datacenter }: { service: UiService; datacenter: string }) {
  const texts = useTexts()
  // The service page would show the local service of the same name.
  const href = service.PeerName ? undefined : linkTo(datacenter, ['services', service.Name])
  return (
    <a class="row" href={href}>
      <HealthOf counts={countsOf(service)} />
      <span class="title">{service.Name}</span>
      <span class="quiet">{texts.services.instances(service.InstanceCount)}</span>
      {service.PeerName ? <span class="tag">{texts.common.fromPeer(service.PeerName)}</span> : null}
      {service.Kind ? <span class="tag">{service.Kind}</span> : null}
      <span class="tags">
        {(service.Tags ?? []).map((tag) => (
          <span class="tag" key={tag}>
            {tag}
          </span>
        ))}
      </span>
    </a>
  )
}

function countsOf({ ChecksPassing, ChecksWarning, ChecksCritical }: UiService): HealthCounts {
  return { passing: ChecksPassing, warning: ChecksWarning, critical: ChecksCritical }
}

function matches({ Name, Tags, Nodes }: UiService, filter: string): boolean {
  const text = filter.toLowerCase()
  return [Name, ...(Tags ?? []), ...(Nodes ?? [])].some((each) => each.toLowerCase().includes(text))
}
