/** A dialog with a few fields, whose action runs once at a time and shows its error in place. */
import type { ComponentChildren } from 'preact'
import { useId, useState } from 'preact/hooks'
import { Button, Dialog, Notice, type Scope, useCommonTexts } from '../../components/kit/index.ts'
import { failureText } from './deletion.tsx'

interface FormDialogProps extends Scope {
  title: string
  /** The button's label. */
  action: string
  invalid?: boolean
  run(): Promise<unknown>
  onClose(): void
  children: ComponentChildren
}

export function FormDialog({ title, action, invalid, run, onClose, children, ...scope }: FormDialogProps) {
  const common = useCommonTexts()
  const id = useId()
  const [busy, setBusy] = useState(false)
  const [failure, setFailure] = useState<string>()
  const submit = async (event: Event) => {
    event.preventDefault()
    if (busy || invalid) return
    setBusy(true)
    setFailure(undefined)
    try {
      await run()
      onClose()
    } catch (error) {
      setFailure(failureText(error))
      setBusy(false)
    }
  }
  const footer = (
    <>
      <Button disabled={busy} onClick={onClose}>
        {common.cancel}
      </Button>
      <Button type="submit" form={id} kind="primary" busy={busy} disabled={invalid}>
        {action}
      </Button>
    </>
  )
  return (
    <Dialog {...scope} title={title} onClose={onClose} footer={footer}>
      <form id={id} class="form" onSubmit={submit}>
        {children}
        {failure !== undefined && <Notice tone="critical">{failure}</Notice>}
      </form>
    </Dialog>
  )
}
