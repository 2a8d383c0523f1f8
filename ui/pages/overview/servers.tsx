/** The servers' page: quorum, each server's health and role, the gossip members, and this agent's metrics. */
import { Crown } from 'lucide-preact'
import type { AutopilotServer } from '../../../src/api/endpoints/operator.ts'
import type { AgentMember, RaftServer } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Badge,
  Button,
  confirm,
  type Health,
  LiveValue,
  Notice,
  PageHeader,
  RelativeTime,
  RowName,
  Stat,
  Status,
  Table,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import type { Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { hostPort } from '../catalog/filters.ts'
import { nodeLink } from '../catalog/links.ts'
import { useRead } from '../catalog/reads.ts'
import { releaseOfMember } from '../catalog/releases.ts'
import { Charts } from './charts.tsx'
import { MissingServers } from './missing-servers.tsx'
import { type QuorumReads, useQuorum } from './reads.ts'
import { useTexts } from './texts.ts'

/** By Serf status. */
const MEMBER_STATES = [undefined, 'alive', 'leaving', 'left', 'failed'] as const
const MEMBER_HEALTHS: Record<string, Health> = { alive: 'passing', failed: 'critical' }

export default function Servers({ route: { datacenter } }: { route: Route }) {
  const texts = useTexts()
  const quorum = useQuorum(datacenter)
  const raft = useRead<{ Servers: RaftServer[] }>(datacenter, 'operator/raft/configuration')
  // The agent's own gossip pool says nothing about other datacenters.
  const isLocal = datacenter === settings.datacenter
  const members = useLive<AgentMember[]>(isLocal ? '/v1/agent/members' : undefined)
  return (
    <>
      <PageHeader title={texts.servers} />
      <QuorumNotice quorum={quorum} isDenied={raft.forbidden === true} />
      <MissingServers datacenter={datacenter} quorum={quorum} />
      <LiveValue live={raft}>
        {({ Servers }) => <ServerList {...{ datacenter, quorum }} servers={Servers} members={members.value ?? []} />}
      </LiveValue>
      {isLocal && members.value?.length !== 0 && (
        <>
          <h2>{texts.members}</h2>
          <LiveValue live={members}>{(all) => <Members datacenter={datacenter} members={all} />}</LiveValue>
        </>
      )}
      {isLocal && <Charts />}
    </>
  )
}

function QuorumNotice({ quorum, isDenied }: { quorum: QuorumReads; isDenied: boolean }) {
  const texts = useTexts()
  const { state, verdict, tolerance = 0, problem } = quorum
  if (state === undefined) {
    return problem?.failure === undefined || isDenied ? null : (
      <Notice tone="warning">{texts.failed(problem.failure)}</Notice>
    )
  }
  return (
    <Notice
      tone={state === 'dev' ? 'info' : (verdict as 'critical' | 'warning' | 'passing')}
      title={texts.quorum[state]}
    >
      {state === 'healthy' || state === 'degraded' ? texts.tolerates(tolerance) : texts.quorumHelp[state]}
    </Notice>
  )
}

interface ServerRow extends RaftServer {
  /** Only a leader has autopilot's view. */
  known: AutopilotServer | undefined
  member: AgentMember | undefined
}

interface ServerListProps {
  datacenter: string
  quorum: QuorumReads
  servers: readonly RaftServer[]
  members: readonly AgentMember[]
}

function ServerList({ datacenter, quorum, servers, members }: ServerListProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const mayWrite = usePermission(datacenter, 'operator', 'write')
  const autopilot = quorum.tolerance === undefined ? undefined : quorum.autopilot.value
  const rows = servers.map(
    (server): ServerRow => ({
      ...server,
      known: autopilot?.Servers[server.ID],
      member: members.find(({ Name }) => Name === server.Node),
    }),
  )
  const voters = servers.filter(({ Voter }) => Voter).length

  async function makeLeader({ ID, Node }: RaftServer): Promise<void> {
    const question = { title: texts.makeLeaderQuestion(Node), body: texts.makeLeaderHelp, action: texts.makeLeader }
    if (!(await confirm(question))) return
    try {
      await agentOf(datacenter).operator.transferLeader({ id: ID })
      toast(texts.transferred)
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }

  return (
    <>
      <div class="stat-grid">
        <Stat label={texts.tolerance} value={quorum.tolerance ?? '–'} />
        <Stat label={texts.voters} value={voters} detail={texts.quorumSize(Math.floor(voters / 2) + 1)} />
        <Stat label={texts.leader} value={servers.find(({ Leader }) => Leader)?.Node ?? common.none} />
      </div>
      <Table
        wrap
        label={texts.servers}
        rows={rows}
        keyOf={({ ID }) => ID}
        defaultSort="Name:asc"
        toneOf={(row) => (isDown(row) ? 'critical' : undefined)}
        columns={[
          {
            id: 'Name',
            header: texts.server,
            sortBy: ({ Node }) => Node,
            cell: ({ Node, Address }) => (
              <RowName href={nodeLink(datacenter, Node)} detail={<span class="mono">{Address}</span>}>
                {Node}
              </RowName>
            ),
          },
          { id: 'Status', header: common.health, cell: (row) => <ServerHealth server={row} /> },
          {
            id: 'Role',
            header: texts.role,
            cell: ({ Leader, Voter }) => (
              <Badge tone={Leader ? 'accent' : 'neutral'} icon={Leader ? Crown : undefined}>
                {Leader ? texts.leader : Voter ? texts.voter : texts.nonVoter}
              </Badge>
            ),
          },
          {
            id: 'Contact',
            header: texts.lastContact,
            cell: ({ known, Leader }) => !Leader && shortened(known?.LastContact),
          },
          {
            id: 'Index',
            header: texts.lastIndex,
            cell: ({ known, LastIndex }) => known?.LastIndex ?? (LastIndex || ''),
          },
          {
            id: 'Version',
            header: texts.version,
            cell: ({ known, member }) => (member ? releaseOfMember(member) : known?.Version),
          },
          mayWrite &&
            voters > 1 && {
              id: 'Actions',
              header: common.actions,
              hideHeader: true,
              align: 'end',
              cell: (row) =>
                row.Voter &&
                !row.Leader &&
                row.known?.Healthy && (
                  <Button small onClick={() => void makeLeader(row)}>
                    {texts.makeLeader}
                  </Button>
                ),
            },
        ]}
      />
    </>
  )
}

/** Rounds down a Go duration such as `12.345678ms`. */
const shortened = (duration: string | undefined) => duration?.replace(/(\.\d)\d+/, '$1')

const stateOf = (member: AgentMember | undefined) => MEMBER_STATES[member?.Status ?? 0]
const isDown = ({ known, member }: ServerRow) => (known ? !known.Healthy : stateOf(member) === 'failed')

function ServerHealth({ server: { known, member } }: { server: ServerRow }) {
  const texts = useTexts()
  if (known === undefined) return <MemberStatus member={member} />
  return (
    <div class="catalog-lines">
      <Status health={known.Healthy ? 'passing' : 'critical'}>{known.Healthy ? texts.healthy : texts.unhealthy}</Status>
      {known.Problem && (
        <span title={known.Problem.Detail}>{texts.problems[known.Problem.Kind] ?? known.Problem.Detail}</span>
      )}
      {known.Problem?.Kind === 'certificate' && <span class="quiet small">{known.Problem.Detail}</span>}
      {!known.Healthy && (
        <span class="quiet">
          <RelativeTime time={known.StableSince} />
        </span>
      )}
    </div>
  )
}

function MemberStatus({ member }: { member: AgentMember | undefined }) {
  const texts = useTexts()
  const state = stateOf(member)
  return (
    <Status health={MEMBER_HEALTHS[state ?? ''] ?? 'none'}>{state ? texts.memberStates[state] : texts.unknown}</Status>
  )
}

function Members({ datacenter, members }: { datacenter: string; members: readonly AgentMember[] }) {
  const texts = useTexts()
  const common = useCommonTexts()
  return (
    <Table<AgentMember>
      label={texts.members}
      rows={members}
      keyOf={({ Name }) => Name}
      sortName="members"
      defaultSort="Status:asc"
      columns={[
        {
          id: 'Name',
          header: common.node,
          sortBy: ({ Name }) => Name,
          cell: ({ Name }) => <RowName href={nodeLink(datacenter, Name)}>{Name}</RowName>,
        },
        {
          id: 'Status',
          header: common.status,
          show: 'always',
          width: '120px',
          sortBy: (member) => `${MEMBER_STATES.length - member.Status} ${member.Name}`,
          cell: (member) => <MemberStatus member={member} />,
        },
        {
          id: 'Address',
          header: common.address,
          cell: ({ Addr, Port }) => <span class="mono">{hostPort(Addr, Port)}</span>,
        },
        {
          id: 'Role',
          header: texts.role,
          width: '110px',
          cell: ({ Tags }) => (Tags.role === 'consul' ? texts.server : texts.client),
        },
        { id: 'Version', header: texts.version, width: '150px', sortBy: releaseOfMember, cell: releaseOfMember },
      ]}
    />
  )
}
