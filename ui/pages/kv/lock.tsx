/** The session that holds a key's lock, which can be invalidated. */

import { Lock } from 'lucide-preact'
import type { Session } from '../../../src/api/index.ts'
import { formatGoDuration } from '../../../src/base/go/duration.ts'
import { Button, Card, Copy, confirm, Facts, toast, useCommonTexts } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo } from '../../router.ts'
import { usersOfSession } from '../lookups.ts'
import { kvAgent } from './agent.ts'
import { reporting } from './deletion.tsx'
import { useTexts } from './texts.ts'

export function LockCard({ datacenter, session: id }: { datacenter: string; session: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const live = useLive<Session[] | null>(`/v1/session/info/${id}?dc=${encodeURIComponent(datacenter)}`)
  const session = live.value?.[0]
  const mayInvalidate = usePermission(datacenter, 'session', 'write', session?.Node) && session !== undefined
  const invalidate = async () => {
    const body = session!.Behavior === 'delete' ? texts.invalidateDeletes : texts.invalidateReleases
    const title = texts.invalidateQuestion(session!.Name || id)
    const affects = usersOfSession(datacenter, id)
    if (!(await confirm({ title, body, affects, action: texts.invalidate, danger: true }))) return
    await kvAgent(datacenter).session.destroy(id)
    toast(texts.invalidated)
  }
  const checks = [
    ...(session?.NodeChecks ?? session?.Checks ?? []),
    ...(session?.ServiceChecks ?? []).map(({ ID }) => ID),
  ]
  return (
    <Card
      title={texts.lockSession}
      icon={Lock}
      actions={
        mayInvalidate && (
          <Button small kind="danger" onClick={() => reporting(invalidate)}>
            {texts.invalidate}
          </Button>
        )
      }
    >
      <Facts
        facts={[
          [common.name, session?.Name],
          ['ID', <Copy key="id" text={id} what={texts.sessionId} />],
          [common.node, session && <a href={linkTo(datacenter, ['nodes', session.Node])}>{session.Node}</a>],
          ['TTL', session?.TTL],
          [texts.lockDelay, session && formatGoDuration(session.LockDelay)],
          [texts.behavior, session?.Behavior],
          [texts.checks, checks.join(', ')],
        ]}
      />
      <p class="quiet small">{live.value !== undefined && !session ? texts.sessionHidden : texts.lockHelp}</p>
    </Card>
  )
}
