/** Service page: its instances and their details. */
import type { CheckServiceNode } from '../../../src/api/index.ts'
import { countsOf } from '../../components/checks.tsx'
import { HealthOf } from '../../components/health.tsx'
import { addressOf, checksWithProxy, Instance, instanceLink } from './instance.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Tags } from '../../components/pairs.tsx'
import { Rows } from '../../components/rows.tsx'
import { Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import type { Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { useTexts } from '../../texts/index.ts'
import IntentionsTab from '../intentions/service-tab.tsx'
import GatewayServices from '../mesh/gateway-services.tsx'
import Routing from '../mesh/routing.tsx'
import Topology from '../mesh/topology.tsx'

const TABS: Record<string, typeof Topology> = {
  topology: Topology,
  intentions: IntentionsTab,
  routing: Routing,
  upstreams: GatewayServices,
  services: GatewayServices,
}
const ROW_PX = 56
/** The servers' own service, which is never part of the mesh. */
const CONSUL = 'consul'

/** `services/NAME`, `services/NAME/instances`, and `services/NAME/instances/NODE/ID` as in Consul's UI. */
export default function Service({ route }: { route: Route }) {
  const [, name = '', , node, id] = route.path
  const pathSuffix = `${encodeURIComponent(name)}?dc=${encodeURIComponent(route.datacenter)}`
  const live = useLive<CheckServiceNode[]>(`/v1/health/service/${pathSuffix}`)
  /** The service's mesh endpoints. */
  const { value: proxies } = useLive<CheckServiceNode[]>(`/v1/health/connect/${pathSuffix}`)
  return (
    <LiveValue live={live}>
      {(instances) => {
        const one = instances.find((each) => each.Node.Node === node && each.Service.ID === id)
        if (one !== undefined) return <Instance route={route} instance={one} proxies={proxies ?? []} />
        const Tab = TABS[route.path[2] ?? '']
        if (Tab !== undefined) {
          return (
            <>
              <h1>{name}</h1>
              <Tab route={route} name={name} kind={instances[0]?.Service.Kind ?? ''} rest={route.path.slice(3)} />
            </>
          )
        }
        return <Instances route={route} name={name} instances={instances} proxies={proxies} />
      }}
    </LiveValue>
  )
}

interface InstancesProps {
  route: Route
  name: string
  instances: readonly CheckServiceNode[]
  proxies: readonly CheckServiceNode[] | undefined
}

function Instances({ route, name, instances, proxies }: InstancesProps) {
  const texts = useTexts()
  const filter = (route.query.get('filter') ?? '').toLowerCase()
  const found = instances.filter(({ Node, Service }) =>
    [Service.ID, Node.Node, addressOf({ Node, Service }), ...(Service.Tags ?? [])].some((text) =>
      text.toLowerCase().includes(filter),
    ),
  )
  const kind = instances[0]?.Service.Kind ?? ''
  const isGateway = kind === 'ingress-gateway' || kind === 'api-gateway'
  const isInMesh = isGateway || (kind === '' && proxies !== undefined && proxies.length > 0)
  return (
    <>
      <h1>{name}</h1>
      <Dashboards route={route} name={name} />
      {isInMesh ? <Topology route={route} name={name} kind={kind} rest={[]} /> : null}
      <div class="tools">
        <Search value={route.query.get('filter') ?? ''} help={texts.services.instanceHelp} />
      </div>
      <p class="quiet" aria-live="polite">
        {texts.services.instances(found.length)}
      </p>
      <Rows items={found} height={ROW_PX} keyOf={keyOf} label={texts.services.instances(found.length)}>
        {(instance) => (
          <a class="row" href={instanceLink(route, instance)}>
            <HealthOf counts={countsOf(checksWithProxy(instance, proxies ?? []))} />
            <span class="title">{instance.Service.ID}</span>
            <span>{instance.Node.Node}</span>
            <code>{addressOf(instance)}</code>
            <Tags tags={instance.Service.Tags} />
          </a>
        )}
      </Rows>
      {kind === '' && proxies?.length === 0 && name !== CONSUL ? <p class="quiet">{texts.topology.outside}</p> : null}
    </>
  )
}

/** Links to external dashboards for this service (`ui_config.dashboard_url_templates`). */
function Dashboards({ route, name }: { route: Route; name: string }) {
  const texts = useTexts()
  const links = Object.entries(settings.dashboards)
  if (links.length === 0) return null
  const variables: Record<string, string> = {
    'Service.Name': name,
    'Service.Namespace': 'default',
    'Service.Partition': 'default',
    Datacenter: route.datacenter,
  }
  return (
    <p>
      {texts.services.dashboards}:{' '}
      {links.map(([title, template]) => {
        const url = template.replace(/\{\{\s*([\w.]+)\s*\}\}/g, (_, key: string) =>
          encodeURIComponent(variables[key] ?? ''),
        )
        return (
          <a key={title} href={url} target="_blank" rel="noreferrer">
            {title}
          </a>
        )
      })}
    </p>
  )
}

const keyOf = ({ Node, Service }: CheckServiceNode) => `${Node.Node}/${Service.ID}`
