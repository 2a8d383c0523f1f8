/** The notices of drains, with the button that stops one. */
import { useState } from 'preact/hooks'
import { ApiError, type Drain, type HealthCheck, UnsupportedFeatureError } from '../../../src/api/index.ts'
import { type DrainTarget, shownAuthor } from '../../../src/model/catalog/drain.ts'
import { drainIdOf } from '../../../src/model/catalog/drain-check.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Button, confirm, Facts, Notice, RelativeTime, toast, useCommonTexts } from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { useDrainTexts } from './drain-texts.ts'
import { isUnsupported, useOptionalRead } from './reads.ts'

const ABSENT_SHOWN = 3

export const nameOf = ({ Node, ServiceID }: DrainTarget): string => ServiceID || Node
/** The catalog ignores the case of names. */
export const isSameName = (a: string, b: string): boolean => a.toLowerCase() === b.toLowerCase()

/** Why a drain was not started or stopped, in the user's language. Only a rare cause needs the agent's own words. */
export function drainFailure(error: unknown): string {
  const { failures } = useDrainTexts.current()
  const reason = reasonOf(error)
  if (error instanceof UnsupportedFeatureError || isUnsupported(reason)) return failures.unsupported
  if (
    error instanceof TypeError ||
    /No cluster leader|No path to datacenter|No known Consul servers|Remote DC has no server/i.test(reason)
  )
    return failures.unreachable
  const status = error instanceof ApiError ? error.status : 0
  return status === 403 || status === 404 || status === 409 ? failures[status] : failures.other(reason)
}

interface NoticesProps {
  datacenter: string
  node: string
  checks: readonly HealthCheck[]
}

/** Reads the drains only if one of the checks belongs to a drain. */
export function DrainNotices({ datacenter, node, checks }: NoticesProps) {
  const ids = new Set(checks.flatMap(({ CheckID }) => drainIdOf(CheckID) ?? []))
  const { value = [] } = useOptionalRead<Drain[]>(datacenter, ids.size === 0 ? undefined : 'drains', { node })
  const drains = value.filter(({ ID }) => ids.has(ID))
  return (
    <>
      {drains.map((drain) => (
        <DrainNotice key={drain.ID} datacenter={datacenter} drain={drain} />
      ))}
    </>
  )
}

interface AbsentProps {
  datacenter: string
  /** Each narrows the selection. */
  node?: string
  service?: string
  id?: string
}

/** The drains of what is not in the catalog now, such as the node of a stopped agent. They have no check. */
export function AbsentDrains({ datacenter, node, service, id }: AbsentProps) {
  const common = useCommonTexts()
  const [limit, setLimit] = useState(ABSENT_SHOWN)
  // An instance is also drained with its node.
  const { value = [] } = useOptionalRead<Drain[]>(datacenter, 'drains', node ? { node } : { service })
  const drains = value.filter(
    ({ Registered, ServiceID }) => !Registered && (id === undefined || ServiceID === '' || isSameName(ServiceID, id)),
  )
  return (
    <>
      {drains.slice(0, limit).map((drain) => (
        <DrainNotice key={drain.ID} datacenter={datacenter} drain={drain} />
      ))}
      {drains.length > limit && (
        <div>
          <Button small onClick={() => setLimit(10 * limit)}>
            {common.andMore(drains.length - limit)}
          </Button>
        </div>
      )}
    </>
  )
}

function DrainNotice({ datacenter, drain }: { datacenter: string; drain: Drain }) {
  const texts = useDrainTexts()
  const { ID, Node, ServiceName, ServiceID, Registered } = drain
  const isNode = ServiceName === ''
  const mayStop = usePermissionState(datacenter, isNode ? 'node' : 'service', 'write', ServiceName || Node)
  async function stop(): Promise<void> {
    const body = (
      <>
        <DrainFacts drain={drain} />
        <p>{texts.stopHelp}</p>
      </>
    )
    if (!(await confirm({ title: texts.stopQuestion(nameOf(drain)), body, action: texts.stop }))) return
    try {
      await agentOf(datacenter).drains.stop(ID)
      toast(texts.stopped)
    } catch (error) {
      toast(drainFailure(error), { tone: 'critical' })
    }
  }
  const button = (
    <Button small onClick={stop}>
      {texts.stop}
    </Button>
  )
  const title = isNode ? texts.nodeDrained(Node) : Registered ? texts.drained : texts.instanceDrained(ServiceID, Node)
  return (
    <Notice title={title} actions={mayStop && button}>
      {!Registered && <p>{texts.absent}</p>}
      <DrainFacts drain={drain} />
    </Notice>
  )
}

export function DrainFacts({ drain }: { drain: Drain }) {
  const { Reason, Author, Identity, AccessorID, StartedAt, EndsAt } = drain
  const texts = useDrainTexts()
  return (
    <Facts
      inline
      facts={[
        [texts.reason, Reason],
        [texts.by, shownAuthor(Author)],
        [texts.login, Identity],
        [texts.token, AccessorID],
        [texts.since, <RelativeTime time={StartedAt} />],
        [texts.duration, EndsAt === null ? texts.durations[''] : <RelativeTime time={EndsAt} soon={texts.soon} />],
      ]}
    />
  )
}
