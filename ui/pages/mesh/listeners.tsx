/** The listeners of an API gateway, the routes bound to each, and why a route is not bound. */

import { ArrowRight, DoorOpen, TriangleAlert } from 'lucide-preact'
import type {
  ApiGateway,
  BoundApiGateway,
  HttpRoute,
  TcpRoute,
} from '../../../src/model/config-entries/config-entry.ts'
import {
  Badge,
  Button,
  Card,
  Empty,
  Facts,
  Icon,
  LiveValue,
  MoreFields,
  Notice,
  TagList,
} from '../../components/kit/index.ts'
import { serviceLink } from '../catalog/links.ts'
import { entryLink, useEntries, useEntry } from '../config/shared.tsx'
import { type Condition, problemsOf } from '../config/status.ts'
import { Conditions } from './conditions.tsx'
import { unshownOfGateway, unshownOfListener, unshownOfRoute } from './gateway-fields.ts'
import { fromGatewayMatch } from './request-match.ts'
import { useTexts } from './texts.ts'

type GatewayRoute = HttpRoute | TcpRoute

interface Reference {
  Kind: string
  Name: string
}

const isSame = (a: Reference, b: Reference) => a.Kind === b.Kind && a.Name === b.Name

export function Listeners({ datacenter, name }: { datacenter: string; name: string }) {
  const all = useTexts()
  const texts = all.gateway
  const id = { kind: 'api-gateway', name }
  const live = useEntry<ApiGateway>(datacenter, id)
  const bound = useEntry<BoundApiGateway>(datacenter, { kind: 'bound-api-gateway', name })
  const lists = [useEntries<HttpRoute>(datacenter, 'http-route'), useEntries<TcpRoute>(datacenter, 'tcp-route')]
  const routes = lists.flatMap(({ value }): GatewayRoute[] => value ?? [])
  const bindings = bound.value?.Listeners ?? []
  const unbound = routes.filter(
    (route) =>
      (bound.value !== undefined || bound.missing) &&
      route.Parents?.some(({ Name }) => Name === name) &&
      !bindings.some(({ Routes }) => Routes?.some((each) => isSame(each, route))),
  )
  const entry = <Button href={entryLink(datacenter, id)}>{texts.edit}</Button>
  const list = (references: readonly Reference[]) => (
    <ul class="item-list">
      {references.map((each) => (
        <li key={`${each.Kind} ${each.Name}`} class="gateway-route">
          <RouteView
            {...{ datacenter, gateway: name }}
            reference={each}
            route={routes.find((route) => isSame(route, each))}
          />
        </li>
      ))}
    </ul>
  )
  return (
    <LiveValue
      live={live}
      missing={
        <Empty icon={DoorOpen} title={texts.noListeners} actions={entry}>
          {texts.noneHelp('api-gateway')}
        </Empty>
      }
    >
      {(gateway) => (
        <>
          <Problems problems={problemsOf(gateway).filter(({ Resource }) => !Resource?.SectionName)} />
          {unbound.length > 0 && (
            <Card title={texts.unbound} icon={TriangleAlert} description={texts.unboundHelp} flush>
              {list(unbound)}
            </Card>
          )}
          {gateway.Listeners?.map((listener) => {
            const { Name, Protocol, Port, Hostname, TLS } = listener
            const own = bindings.find((each) => each.Name === Name)?.Routes ?? []
            return (
              <Card key={Name} title={texts.listener(Name)} icon={DoorOpen} flush>
                <div class="card-body gateway-listener">
                  <Facts
                    inline
                    facts={[
                      [all.protocol, Protocol],
                      [texts.port, Port],
                      [texts.hostname, Hostname || '*'],
                      [texts.certificates, TLS.Certificates?.map((each) => each.Name).join(', ')],
                    ]}
                  />
                  <MoreFields names={unshownOfListener(listener)} />
                  <Problems
                    problems={problemsOf(gateway).filter(({ Resource }) => Name && Resource?.SectionName === Name)}
                  />
                </div>
                {own.length === 0 ? <p class="quiet">{texts.noRoutes}</p> : list(own)}
              </Card>
            )
          })}
          {lists.some(({ filtered }) => filtered) && <p class="quiet small">{texts.hidden}</p>}
          <MoreFields names={unshownOfGateway(gateway)} />
          {entry}
        </>
      )}
    </LiveValue>
  )
}

function Problems({ problems }: { problems: readonly Condition[] }) {
  return problems.map(({ Reason, Message }, at) => (
    <Notice key={at} tone="warning" title={Reason}>
      {Message}
    </Notice>
  ))
}

interface RouteProps {
  datacenter: string
  gateway: string
  reference: Reference
  /** Undefined if the token may not read it. */
  route: GatewayRoute | undefined
}

function RouteView({ datacenter, gateway, reference: { Kind, Name }, route }: RouteProps) {
  const texts = useTexts().gateway
  const rules = route?.Kind === 'tcp-route' ? [{ Matches: undefined, Services: route.Services }] : (route?.Rules ?? [])
  const problems = route ? problemsOf(route).filter(({ Resource }) => !Resource?.Name || Resource.Name === gateway) : []
  return (
    <>
      <div class="cluster">
        <a class="routing-service" href={entryLink(datacenter, { kind: Kind, name: Name })}>
          {Name}
        </a>
        <Badge>{Kind}</Badge>
        {route?.Kind === 'http-route' && <TagList tags={route.Hostnames} />}
      </div>
      <Problems problems={problems} />
      {rules.map(({ Matches, Services }, at) => (
        <div key={at} class="gateway-rule">
          {Matches !== undefined && (
            <div class="gateway-matches">
              {(Matches?.length ? Matches.map(fromGatewayMatch) : [{}]).map((match, n) => (
                <Conditions key={n} match={match} />
              ))}
            </div>
          )}
          <div class="cluster">
            <Icon of={ArrowRight} />
            <span class="unseen">{texts.to}</span>
            <Destinations datacenter={datacenter} services={Services ?? []} />
          </div>
        </div>
      ))}
      <MoreFields names={unshownOfRoute(route)} />
    </>
  )
}

/** Weights are relative, so they are shown as shares. */
function Destinations(props: { datacenter: string; services: readonly { Name: string; Weight?: number }[] }) {
  const { datacenter, services } = props
  const total = services.reduce((sum, { Weight }) => sum + (Weight ?? 1), 0) || 1
  return services.map(({ Name, Weight }, at) => (
    <span key={at}>
      <a href={serviceLink(datacenter, Name)}>{Name}</a>
      {services.length > 1 && <span class="quiet"> {Number((((Weight ?? 1) * 100) / total).toFixed(1))}%</span>}
    </span>
  ))
}
