/** The dialog that drains an instance or a node. What needs a second look gets a confirmation of its own. */
import { useId, useLayoutEffect, useState } from 'preact/hooks'
import type { Drain } from '../../../src/api/index.ts'
import { DRAIN_AUTHOR_CHARS_MAX, DRAIN_REASON_CHARS_MAX } from '../../../src/base/limits/table.ts'
import { hasControls } from '../../../src/base/text/controls.ts'
import { type DrainTarget, shownAuthor } from '../../../src/model/catalog/drain.ts'
import { agentOf } from '../../agent.ts'
import {
  Button,
  confirm,
  Dialog,
  NameList,
  Notice,
  SelectField,
  TextField,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useDrainTexts } from './drain-texts.ts'
import { DrainFacts, drainFailure, isSameName, nameOf } from './drains.tsx'
import { useOptionalRead } from './reads.ts'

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
  const [isTried, setTried] = useState(false)
  const [failure, setFailure] = useState('')
  const [closing] = useState(() => new AbortController())
  useLayoutEffect(() => () => closing.abort(), [])
  const { value: ofNode = [] } = useOptionalRead<Drain[]>(datacenter, 'drains', { node: target.Node })
  const existing = ofNode.filter(({ ServiceID }) => isSameName(ServiceID, target.ServiceID))
  const [Reason, Author] = [reason.trim(), author.trim()]
  const lineError = (text: string, charsMax: number) =>
    text.length > charsMax || hasControls(text) ? texts.oneLine(charsMax) : undefined
  const reasonError = Reason === '' ? texts.needsReason : lineError(Reason, DRAIN_REASON_CHARS_MAX)
  const authorError = lineError(Author, DRAIN_AUTHOR_CHARS_MAX)

  async function submit(event: Event): Promise<void> {
    event.preventDefault()
    setTried(true)
    if (reasonError || authorError || isBusy) return
    setBusy(true)
    setFailure('')
    const { signal } = closing
    let isSent = false
    try {
      const request = { ...target, Reason, Author, Duration: duration || undefined }
      const { drains } = agentOf(datacenter)
      const { Drains, LastHealthy } = await drains.start({ ...request, DryRun: true }, { signal })
      signal.throwIfAborted()
      const planned = Drains[0]!
      const renewed = existing.find((each) => renews(planned, each))
      if (renewed && endOf(planned) <= endOf(renewed)) return setFailure(texts.notShortened)
      if (!(await confirmPlan(datacenter, renewed, LastHealthy)) || signal.aborted) return
      // From here on it cannot be taken back, so its outcome is reported even if the dialog is closed.
      isSent = true
      await drains.start({ ...request, Force: LastHealthy.length > 0 })
      toast(texts.started(nameOf(target)))
      if (!signal.aborted) onClose()
    } catch (error) {
      if (!signal.aborted) setFailure(drainFailure(error))
      else if (isSent) toast(drainFailure(error), { tone: 'critical' })
    } finally {
      setBusy(false)
    }
  }

  const durations = Object.entries(texts.durations).map(([value, label]) => ({ value, label }))
  const footer = (
    <>
      <Button onClick={onClose}>{common.cancel}</Button>
      <Button kind="primary" type="submit" form={form} busy={isBusy}>
        {texts.drain}
      </Button>
    </>
  )
  return (
    <Dialog title={texts.question(nameOf(target))} onClose={onClose} footer={footer}>
      <form id={form} class="stack" onSubmit={submit}>
        <p>{target.ServiceID === '' ? texts.nodeHelp : texts.help}</p>
        <TextField label={texts.reason} value={reason} onChange={setReason} error={isTried ? reasonError : undefined} />
        <TextField label={texts.author} value={author} onChange={setAuthor} error={authorError} />
        <SelectField label={texts.duration} value={duration} options={durations} onChange={setDuration} />
        <NameList
          title={texts.existing}
          items={existing}
          show={(each) => [shownAuthor(each.Author), each.Reason].filter(Boolean).join(': ')}
        />
        {failure && <Notice tone="critical">{failure}</Notice>}
      </form>
    </Dialog>
  )
}

/** A plan has the author of the drain that it renews, and a list shows each token the drains that are its own. */
const renews = (planned: Drain, other: Drain) =>
  (['Reason', 'Author', 'AccessorID'] as const).every((field) => planned[field] === other[field])

const endOf = ({ EndsAt }: Drain) => (EndsAt === null ? Number.POSITIVE_INFINITY : Date.parse(EndsAt))

/** @returns false if the user has declined a confirmation */
async function confirmPlan(datacenter: string, renewed: Drain | undefined, lastHealthy: readonly string[]) {
  const texts = useDrainTexts.current()
  if (renewed !== undefined) {
    const body = (
      <>
        <p>{texts.renewHelp}</p>
        <DrainFacts drain={renewed} />
      </>
    )
    if (!(await confirm({ title: texts.renewQuestion, body, action: texts.renew, datacenter, danger: true })))
      return false
  }
  if (lastHealthy.length === 0) return true
  const names = lastHealthy.map((name) => name || texts.unreadable).join(useCommonTexts.current().separator)
  const question = { title: texts.forceQuestion, body: texts.lastHealthy(names), action: texts.force }
  return confirm({ ...question, datacenter, danger: true })
}
