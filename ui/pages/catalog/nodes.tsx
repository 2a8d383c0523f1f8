/** Lists the nodes of a datacenter with their health and server role. */
import type { RaftServer, UiNode } from '../../../src/api/index.ts'
import { countsOf } from '../../components/checks.tsx'
import { HEALTHS, HealthOf, worst } from '../../components/health.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Rows } from '../../components/rows.tsx'
import { Choice, Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

const ROW_PX = 56

export default function Nodes({ route }: { route: Route }) {
  const texts = useTexts()
  const dc = encodeURIComponent(route.datacenter)
  const live = useLive<UiNode[]>(`/v1/internal/ui/nodes?dc=${dc}`)
  const raft = useLive<{ Servers: RaftServer[] }>(`/v1/operator/raft/configuration?dc=${dc}`)
  const servers = new Map((raft.value?.Servers ?? []).map((server) => [server.Node, server]))
  const filter = (route.query.get('filter') ?? '').toLowerCase()
  const status = route.query.get('status') ?? ''
  return (
    <>
      <h1>{texts.nodes.title}</h1>
      <div class="tools">
        <Search value={route.query.get('filter') ?? ''} help={texts.nodes.searchHelp} />
        <Choice
          name="status"
          value={status}
          label={texts.common.status}
          options={[['', texts.common.all], ...HEALTHS.map((health) => [health, texts.health[health]] as const)]}
        />
      </div>
      <LiveValue live={live}>
        {(nodes) => {
          const found = nodes
            .filter(({ Node, Address }) => Node.toLowerCase().includes(filter) || Address.includes(filter))
            .filter(({ Checks }) => status === '' || worst(countsOf(Checks)) === status)
          return (
            <>
              <p class="quiet" aria-live="polite">
                {found.length === 0 ? texts.common.noMatch : texts.common.count(found.length, nodes.length)}
              </p>
              <Rows
                items={found}
                height={ROW_PX}
                keyOf={({ Node, PeerName = '' }) => `${PeerName}/${Node}`}
                label={texts.nodes.title}
              >
                {(node) => {
                  // An imported node may have the name of a local one.
                  const server = node.PeerName ? undefined : servers.get(node.Node)
                  return (
                    <a class="row" href={node.PeerName ? undefined : linkTo(route.datacenter, ['nodes', node.Node])}>
                      <HealthOf counts={countsOf(node.Checks)} />
                      <span class="title">{node.Node}</span>
                      <code>{node.Address}</code>
                      {node.PeerName ? <span class="tag">{texts.common.fromPeer(node.PeerName)}</span> : null}
                      {server === undefined ? null : (
                        <span class="tag">{server.Leader ? texts.nodes.leader : texts.nodes.server}</span>
                      )}
                      <span class="quiet">{texts.nodes.services(node.Services.length)}</span>
                    </a>
                  )
                }}
              </Rows>
            </>
          )
        }}
      </LiveValue>
    </>
  )
}
