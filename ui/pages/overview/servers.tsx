/** Cluster page: the servers and their health, all members, and this agent's metrics. */
import type { AgentMember, RaftServer } from '../../../src/api/index.ts'
import type { AutopilotState } from '../../../src/api/operator.ts'
import { agentOf } from '../../agent.ts'
import { ActionButton } from '../../components/action.tsx'
import { HealthMark } from '../../components/health.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'
import { Charts } from './charts.tsx'

/** Serf member statuses. */
const ALIVE = 1
const LEFT = 3

export default function Cluster({ route }: { route: Route }) {
  const texts = useTexts()
  const dc = encodeURIComponent(route.datacenter)
  const raft = useLive<{ Servers: RaftServer[] }>(`/v1/operator/raft/configuration?dc=${dc}`)
  const { value: autopilot } = useLive<AutopilotState>(`/v1/operator/autopilot/state?dc=${dc}`)
  const members = useLive<AgentMember[]>('/v1/agent/members')
  const mayWrite = usePermission(route.datacenter, 'operator', 'write')
  return (
    <>
      <h1>{texts.nav.cluster}</h1>
      {autopilot === undefined ? null : (
        <p class={`notice ${autopilot.Healthy ? 'passing' : 'critical'}`} role="status">
          {autopilot.Healthy ? texts.cluster.healthy(autopilot.FailureTolerance) : texts.cluster.unhealthy}
        </p>
      )}
      <h2>{texts.cluster.servers}</h2>
      <LiveValue live={raft}>
        {({ Servers }) => (
          <div class="scrolls">
            <table>
              <thead>
                <tr>
                  <th>{texts.common.node}</th>
                  <th>{texts.common.address}</th>
                  <th>{texts.cluster.role}</th>
                  <th>{texts.cluster.index}</th>
                  <th>{texts.cluster.version}</th>
                  <th>
                    <span class="unseen">{texts.common.edit}</span>
                  </th>
                </tr>
              </thead>
              <tbody>
                {Servers.map((server) => {
                  const known = autopilot?.Servers[server.ID]
                  const isHealthy = known === undefined ? 'none' : known.Healthy ? 'passing' : 'critical'
                  return (
                    <tr key={server.ID}>
                      <td>
                        <HealthMark health={isHealthy} />{' '}
                        <a href={linkTo(route.datacenter, ['nodes', server.Node])}>{server.Node}</a>
                      </td>
                      <td>
                        <code>{server.Address}</code>
                      </td>
                      <td>
                        {server.Leader
                          ? texts.nodes.leader
                          : server.Voter
                            ? texts.cluster.voter
                            : texts.cluster.nonVoter}
                      </td>
                      <td>{known?.LastIndex ?? server.LastIndex}</td>
                      <td>{known?.Version}</td>
                      <td>
                        {mayWrite && server.Voter && !server.Leader ? (
                          <ActionButton
                            question={texts.cluster.leadQuestion(server.Node)}
                            perform={() => agentOf(route.datacenter).operator.transferLeader({ id: server.ID })}
                          >
                            {texts.cluster.lead}
                          </ActionButton>
                        ) : null}
                      </td>
                    </tr>
                  )
                })}
              </tbody>
            </table>
          </div>
        )}
      </LiveValue>
      <h2>{texts.cluster.members}</h2>
      <LiveValue live={members}>
        {(all) => (
          <ul class="plain">
            {all.map(({ Name, Addr, Status, Tags }) => (
              <li key={Name}>
                <HealthMark health={Status === ALIVE ? 'passing' : Status === LEFT ? 'none' : 'critical'} /> {Name}{' '}
                <code>{Addr}</code> <span class="quiet">{Tags.build?.split(':')[0]}</span>
              </li>
            ))}
          </ul>
        )}
      </LiveValue>
      <Charts />
    </>
  )
}
