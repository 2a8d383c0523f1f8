/** A node's lock sessions, which a token with `session:write` can invalidate. */

import { LockKeyhole } from 'lucide-preact'
import type { Session } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  Copy,
  confirm,
  Empty,
  LiveValue,
  RowName,
  Table,
  TagList,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { usePermission } from '../../permissions.ts'
import { usersOfSession } from '../lookups.ts'
import { useRead } from './reads.ts'
import { useTexts } from './texts.ts'

const NANOS_PER_SECOND = 1e9

function checksOf({ Checks, NodeChecks, ServiceChecks }: Session): string[] {
  return [...(Checks ?? []), ...(NodeChecks ?? []), ...(ServiceChecks ?? []).map(({ ID }) => ID)]
}

export function Sessions({ datacenter, node }: { datacenter: string; node: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const mayWrite = usePermission(datacenter, 'session', 'write', node)
  const live = useRead<Session[] | null>(datacenter, `session/node/${encodeURIComponent(node)}`)

  async function invalidate({ ID, Name, Behavior }: Session): Promise<void> {
    const title = texts.invalidateQuestion(Name || ID)
    const body = Behavior === 'delete' ? texts.deletesKeys : texts.releasesLocks
    const affects = usersOfSession(datacenter, ID)
    if (!(await confirm({ title, body, affects, action: texts.invalidate, danger: true }))) return
    try {
      await agentOf(datacenter).session.destroy(ID)
      toast(texts.invalidated)
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }

  return (
    <LiveValue live={live}>
      {(sessions) => (
        <Table
          wrap
          label={texts.nodeTabs['lock-sessions']}
          rows={sessions ?? []}
          keyOf={({ ID }) => ID}
          defaultSort="Name:asc"
          empty={
            <Empty live={live} icon={LockKeyhole} title={texts.noSessions}>
              {texts.noSessionsHelp}
            </Empty>
          }
          columns={[
            {
              id: 'Name',
              header: texts.session,
              sortBy: ({ Name }) => Name,
              cell: ({ ID, Name }) => (
                <RowName detail={<Copy text={ID} what={texts.sessionId} />}>{Name || texts.unnamed}</RowName>
              ),
            },
            { id: 'TTL', header: 'TTL', cell: ({ TTL }) => TTL || common.none },
            { id: 'LockDelay', header: texts.lockDelay, cell: ({ LockDelay }) => `${LockDelay / NANOS_PER_SECOND}s` },
            { id: 'Behavior', header: texts.behavior, cell: ({ Behavior }) => Behavior },
            { id: 'Checks', header: texts.checks, cell: (session) => <TagList tags={checksOf(session)} /> },
            mayWrite && {
              id: 'Actions',
              header: common.actions,
              hideHeader: true,
              align: 'end',
              cell: (session) => (
                <Button small kind="danger" onClick={() => void invalidate(session)}>
                  {texts.invalidate}
                </Button>
              ),
            },
          ]}
        />
      )}
    </LiveValue>
  )
}
