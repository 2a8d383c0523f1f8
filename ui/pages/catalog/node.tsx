/** Node page: its checks, services and sessions, and round-trip times to other nodes. */
import type { CoordinateEntry, Session, UiNode } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { ActionButton } from '../../components/action.tsx'
import { Checks, countsOf } from '../../components/checks.tsx'
import { DistanceLine } from '../../components/distance-line.tsx'
import { HealthOf } from '../../components/health.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Pairs, Tags } from '../../components/pairs.tsx'
import { neighboursOf } from '../../distances.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

export default function Node({ route }: { route: Route }) {
  const texts = useTexts()
  const [, name = ''] = route.path
  const dc = encodeURIComponent(route.datacenter)
  const live = useLive<UiNode>(`/v1/internal/ui/node/${encodeURIComponent(name)}?dc=${dc}`)
  const coordinates = useLive<CoordinateEntry[]>(`/v1/coordinate/nodes?dc=${dc}`)
  const neighbours = neighboursOf(name, coordinates.value ?? [])
  return (
    <>
      <p>
        <a href={linkTo(route.datacenter, ['nodes'])}>← {texts.nodes.title}</a>
      </p>
      <LiveValue live={live}>
        {(node) => (
          <>
            <h1>
              <HealthOf counts={countsOf(node.Checks)} /> {node.Node}
            </h1>
            <Pairs
              pairs={[
                [texts.common.address, <code>{node.Address}</code>],
                ['ID', <code>{node.ID}</code>],
                ...Object.entries(node.TaggedAddresses ?? {}).map(
                  ([tag, address]) => [tag, <code>{address}</code>] as const,
                ),
              ]}
            />
            {neighbours.length > 0 ? <h2>{texts.nodes.distances}</h2> : null}
            <DistanceLine neighbours={neighbours} />
            <h2>{texts.health.checks}</h2>
            <Checks checks={node.Checks} />
            <h2>{texts.services.title}</h2>
            <ul class="plain">
              {node.Services.map((service) => (
                <li key={service.ID}>
                  <HealthOf counts={countsOf(node.Checks.filter(({ ServiceID }) => ServiceID === service.ID))} />{' '}
                  <a href={linkTo(route.datacenter, ['services', service.Service, 'instances', node.Node, service.ID])}>
                    {service.ID}
                  </a>{' '}
                  <code>:{service.Port}</code> <Tags tags={service.Tags} />
                </li>
              ))}
            </ul>
            {Object.keys(node.Meta ?? {}).length > 0 ? <h2>{texts.common.meta}</h2> : null}
            <Pairs pairs={Object.entries(node.Meta ?? {})} />
            <Sessions route={route} node={name} />
          </>
        )}
      </LiveValue>
    </>
  )
}

function Sessions({ route, node }: { route: Route; node: string }) {
  const texts = useTexts()
  const mayEnd = usePermission(route.datacenter, 'session', 'write', node)
  const live = useLive<Session[]>(
    `/v1/session/node/${encodeURIComponent(node)}?dc=${encodeURIComponent(route.datacenter)}`,
  )
  return (
    <>
      <h2>{texts.nodes.sessions}</h2>
      <LiveValue live={live}>
        {(sessions) =>
          sessions.length === 0 ? (
            <p class="quiet">{texts.common.none}</p>
          ) : (
            <ul class="plain">
              {sessions.map(({ ID, Name, TTL, Behavior }) => (
                <li key={ID}>
                  <strong>{Name || ID}</strong>{' '}
                  <span class="quiet">{[TTL, Behavior].filter((text) => text).join(', ')}</span>{' '}
                  {mayEnd ? (
                    <ActionButton
                      question={texts.nodes.endSession}
                      perform={() => agentOf(route.datacenter).session.destroy(ID)}
                      kind="danger"
                    >
                      {texts.nodes.end}
                    </ActionButton>
                  ) : null}
                </li>
              ))}
            </ul>
          )
        }
      </LiveValue>
    </>
  )
}
