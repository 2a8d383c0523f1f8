/** The dialog that drains an instance or a node, and the notices of the drains that apply to one. */
import { useId, useState } from 'preact/hooks'
import type { Drain, HealthCheck } from '../../../src/api/index.ts'
import type { DrainTarget } from '../../../src/model/catalog/drain.ts'
import { drainIdOf } from '../../../src/model/catalog/drain-check.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  confirm,
  Dialog,
  Facts,
  Notice,
  RelativeTime,
  SelectField,
  TextField,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { useDrainTexts } from './drain-texts.ts'
import { useOptionalRead } from './reads.ts'

const nameOf = ({ Node, ServiceID }: DrainTarget) => ServiceID || Node

interface DialogProps {
  datacenter: string
  target: DrainTarget
  onClose(): void
}

export function DrainDialog({ datacenter, target, onClose }: DialogProps) {
  const texts = useDrainTexts()
  const common = useCommonTexts()
  const form = useId()
  const [reason, setReason] = useState('')
  const [author, setAuthor] = useState('')
  const [duration, setDuration] = useState('')
  const [isBusy, setBusy] = useState(false)
  const [lacksReason, setLacksReason] = useState(false)
  const [failure, setFailure] = useState('')
  /** The services that the user was warned of. The next attempt then forces the drain. */
  const [lastHealthy, setLastHealthy] = useState<readonly string[]>([])
  const Force = lastHealthy.length > 0

  async function submit(event: Event): Promise<void> {
    event.preventDefault()
    setLacksReason(reason.trim() === '')
    if (reason.trim() === '' || isBusy) return
    const { drains } = agentOf(datacenter)
    const request = { ...target, Reason: reason.trim(), Author: author.trim(), Duration: duration || undefined, Force }
    setBusy(true)
    setFailure('')
    try {
      const endangered = Force ? [] : (await drains.start({ ...request, DryRun: true })).LastHealthy
      if (endangered.length > 0) return setLastHealthy(endangered)
      await drains.start(request)
      toast(texts.started(nameOf(target)))
      onClose()
    } catch (error) {
      setFailure(reasonOf(error))
    } finally {
      setBusy(false)
    }
  }

  const durations = Object.entries(texts.durations).map(([value, label]) => ({ value, label }))
  const footer = (
    <>
      <Button onClick={onClose}>{common.cancel}</Button>
      <Button kind={Force ? 'danger' : 'primary'} type="submit" form={form}>
        {Force ? texts.force : texts.drain}
      </Button>
    </>
  )
  return (
    <Dialog title={texts.question(nameOf(target))} onClose={onClose} footer={footer}>
      <form id={form} class="stack" onSubmit={submit}>
        <p>{target.ServiceID === '' ? texts.nodeHelp : texts.help}</p>
        <TextField
          label={texts.reason}
          value={reason}
          onChange={setReason}
          error={lacksReason ? texts.needsReason : undefined}
        />
        <TextField label={texts.author} value={author} onChange={setAuthor} />
        <SelectField label={texts.duration} value={duration} options={durations} onChange={setDuration} />
        {Force && (
          <Notice tone="warning">
            {texts.lastHealthy(lastHealthy.map((name) => name || texts.unreadable).join(', '))}
          </Notice>
        )}
        {failure && <Notice tone="critical">{failure}</Notice>}
      </form>
    </Dialog>
  )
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

function DrainNotice({ datacenter, drain }: { datacenter: string; drain: Drain }) {
  const texts = useDrainTexts()
  const { ID, Node, ServiceName, Reason, Author, AccessorID, StartedAt, EndsAt } = drain
  const isNode = ServiceName === ''
  const mayStop = usePermissionState(datacenter, isNode ? 'node' : 'service', 'write', ServiceName || Node)
  async function stop(): Promise<void> {
    if (!(await confirm({ title: texts.stopQuestion(nameOf(drain)), body: texts.stopHelp, action: texts.stop }))) return
    try {
      await agentOf(datacenter).drains.stop(ID)
      toast(texts.stopped)
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }
  const button = (
    <Button small onClick={stop}>
      {texts.stop}
    </Button>
  )
  return (
    <Notice title={isNode ? texts.nodeDrained(Node) : texts.drained} actions={mayStop && button}>
      <Facts
        inline
        facts={[
          [texts.reason, Reason],
          [texts.by, Author],
          [texts.login, drain.Identity],
          [texts.token, AccessorID],
          [texts.since, <RelativeTime time={StartedAt} />],
          [texts.duration, EndsAt === null ? texts.durations[''] : <RelativeTime time={EndsAt} soon={texts.soon} />],
        ]}
      />
    </Notice>
  )
}
