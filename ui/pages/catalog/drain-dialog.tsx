/** The dialog that drains an instance or a node. What needs a second look gets a confirmation of its own. */
import { useId, useState } from 'preact/hooks'
import type { Drain, DrainRequest } from '../../../src/api/index.ts'
import { DRAIN_AUTHOR_CHARS_MAX, DRAIN_REASON_CHARS_MAX } from '../../../src/base/limits/table.ts'
import { hasControls } from '../../../src/base/text/controls.ts'
import type { DrainTarget } from '../../../src/model/catalog/drain.ts'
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
    try {
      if (!(await start(datacenter, { ...target, Reason, Author, Duration: duration || undefined }, existing))) return
      toast(texts.started(nameOf(target)))
      onClose()
    } catch (error) {
      setFailure(drainFailure(error))
    } finally {
      setBusy(false)
    }
  }

  const durations = Object.entries(texts.durations).map(([value, label]) => ({ value, label }))
  const footer = (
    <>
      <Button onClick={onClose}>{common.cancel}</Button>
      <Button kind="primary" type="submit" form={form}>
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
          show={(each) => [each.Author, each.Reason].filter(Boolean).join(': ')}
        />
        {failure && <Notice tone="critical">{failure}</Notice>}
      </form>
    </Dialog>
  )
}

/** @returns false if the user has declined a confirmation */
async function start(datacenter: string, request: DrainRequest, existing: readonly Drain[]): Promise<boolean> {
  const texts = useDrainTexts.current()
  const { drains } = agentOf(datacenter)
  const { Drains, LastHealthy } = await drains.start({ ...request, DryRun: true })
  // The plan has the author of the drain that it renews. The list may hide a drain's token.
  const renewed = existing.find(({ Reason, Author, AccessorID }) =>
    Drains.some(
      (each) => each.Reason === Reason && each.Author === Author && ['', each.AccessorID].includes(AccessorID),
    ),
  )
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
  const Force = LastHealthy.length > 0
  if (Force) {
    const names = LastHealthy.map((name) => name || texts.unreadable).join(useCommonTexts.current().separator)
    const question = { title: texts.forceQuestion, body: texts.lastHealthy(names), action: texts.force }
    if (!(await confirm({ ...question, datacenter, danger: true }))) return false
  }
  await drains.start({ ...request, Force })
  return true
}
