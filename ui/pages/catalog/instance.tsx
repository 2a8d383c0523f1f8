/** A service instance: its address, health and sidecar proxy. */
import type { CheckServiceNode } from '../../../src/api/index.ts'
import type { HealthCheck } from '../../../src/model/health.ts'
import { Checks, countsOf } from '../../components/checks.tsx'
import { HealthOf } from '../../components/health.tsx'
import { Pairs, Tags } from '../../components/pairs.tsx'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

interface Props {
  route: Route
  instance: CheckServiceNode
  proxies: readonly CheckServiceNode[]
}

export function Instance({ route, instance, proxies }: Props) {
  const texts = useTexts()
  const { Node, Service } = instance
  const checks = checksWithProxy(instance, proxies)
  const proxy = proxyOf(instance, proxies)
  const { Upstreams, DestinationServiceName: destination } = (proxy ?? instance).Service.Proxy
  return (
    <>
      <p>
        <a href={linkTo(route.datacenter, ['services', Service.Service])}>← {Service.Service}</a>
      </p>
      <h1>
        <HealthOf counts={countsOf(checks)} /> {Service.ID}
      </h1>
      <Pairs
        pairs={[
          [texts.common.node, <a href={linkTo(route.datacenter, ['nodes', Node.Node])}>{Node.Node}</a>],
          [texts.common.address, <code>{addressOf(instance)}</code>],
          [
            texts.common.ports,
            Service.Ports?.length ? (
              <ul class="plain">
                {Service.Ports.map(({ Name, Port, Default }) => (
                  <li key={Name}>
                    {Name} <code>{Port}</code> {Default ? texts.common.defaultPort : null}
                  </li>
                ))}
              </ul>
            ) : null,
          ],
          [texts.common.locality, [Service.Locality?.Region, Service.Locality?.Zone].filter(Boolean).join(' / ')],
          [texts.common.kind, Service.Kind],
          [
            texts.topology.proxyOf,
            Service.Kind === 'connect-proxy' ? (
              <a href={linkTo(route.datacenter, ['services', destination])}>{destination}</a>
            ) : null,
          ],
          [
            texts.topology.proxy,
            proxy === undefined ? null : <a href={instanceLink(route, proxy)}>{proxy.Service.ID}</a>,
          ],
          [
            texts.topology.called,
            Upstreams?.length ? (
              <ul class="plain">
                {Upstreams.map(({ DestinationName, LocalBindAddress, LocalBindPort }) => (
                  <li key={`${DestinationName} ${LocalBindPort}`}>
                    <a href={linkTo(route.datacenter, ['services', DestinationName])}>{DestinationName}</a>{' '}
                    <code>{`${LocalBindAddress || '127.0.0.1'}:${LocalBindPort}`}</code>
                  </li>
                ))}
              </ul>
            ) : null,
          ],
          [texts.common.tags, Service.Tags?.length ? <Tags tags={Service.Tags} /> : null],
          ...Object.entries(Service.TaggedAddresses ?? {}).map(
            ([name, { Address, Port }]) => [name, <code>{`${Address}:${Port}`}</code>] as const,
          ),
        ]}
      />
      <h2>{texts.health.checks}</h2>
      <Checks checks={checks} />
      {Object.keys(Service.Meta ?? {}).length > 0 ? <h2>{texts.common.meta}</h2> : null}
      <Pairs pairs={Object.entries(Service.Meta ?? {})} />
    </>
  )
}

function proxyOf(
  { Node, Service }: CheckServiceNode,
  proxies: readonly CheckServiceNode[],
): CheckServiceNode | undefined {
  return proxies.find(
    (each) =>
      each.Node.Node === Node.Node &&
      each.Service.Kind === 'connect-proxy' &&
      each.Service.Proxy.DestinationServiceID === Service.ID,
  )
}

/** The checks of an instance and its proxy, both of which must pass for mesh traffic. */
export function checksWithProxy(instance: CheckServiceNode, proxies: readonly CheckServiceNode[]): HealthCheck[] {
  const more = proxyOf(instance, proxies)?.Checks.filter(({ ServiceID }) => ServiceID !== '') ?? []
  return [...instance.Checks, ...more]
}

export function instanceLink({ datacenter }: Route, { Node, Service }: CheckServiceNode): string {
  return linkTo(datacenter, ['services', Service.Service, 'instances', Node.Node, Service.ID])
}

export function addressOf({ Node, Service }: Pick<CheckServiceNode, 'Node' | 'Service'>): string {
  if (Service.SocketPath) return Service.SocketPath
  const host = Service.Address || Node.Address
  return host.includes(':') ? `[${host}]:${Service.Port}` : `${host}:${Service.Port}`
}
