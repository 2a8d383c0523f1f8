/** Confirmations, which any code can raise. The shell renders them, and the toasts, in `Overlays`. */
import type { ComponentChildren } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'
import { type Lookup, Survey, SurveyView } from './affected.tsx'
import { Button } from './button.tsx'
import { Dialog, type Scope } from './dialog.tsx'
import { RouteContext } from './query.ts'
import { useCommonTexts } from './texts.ts'
import { clearToasts, Toasts } from './toasts.tsx'

export interface Confirmation extends Scope {
  /** The question, naming its object: "Delete key app/port?" */
  title: string
  body?: ComponentChildren
  /** The confirming button's label, a verb. */
  action?: string
  danger?: boolean
  /** Find what refers to the object. The dialog lists that, and waits for it before it can be confirmed. */
  affects?: readonly Lookup[] | undefined
  /** Confirms without a dialog if `affects` shows that nothing is affected. */
  onlyIfAffected?: boolean
}

interface Pending extends Confirmation {
  id: number
  survey: Survey | undefined
  settle(confirmed: boolean): void
}

let pending: Pending | undefined
let lastId = 0
let notify = () => {}

/** @returns whether the user confirmed. Cancel has the focus, so a repeated Enter never confirms. */
export function confirm(confirmation: Confirmation): Promise<boolean> {
  pending?.settle(false)
  return new Promise((resolve) => {
    const id = ++lastId
    const { affects, onlyIfAffected } = confirmation
    const survey = affects?.length ? new Survey(affects, () => notify()) : undefined
    const settle = (confirmed: boolean) => {
      if (pending?.id === id) pending = undefined
      survey?.stop()
      notify()
      resolve(confirmed)
    }
    pending = { ...confirmation, id, survey, settle }
    if (onlyIfAffected) void survey?.ready.then(() => survey.isClear && settle(true))
    notify()
  })
}

/** Cancels an open confirmation, whose page has been left. */
export function cancelConfirmation(): void {
  pending?.settle(false)
}

export function clearOverlays(): void {
  cancelConfirmation()
  clearToasts()
}

export function Overlays() {
  const [, rerender] = useState({})
  useLayoutEffect(() => {
    notify = () => rerender({})
  }, [])
  const isUndecided = pending?.onlyIfAffected && pending.survey?.isReady === false
  return (
    <>
      {pending && !isUndecided && <Question key={pending.id} {...pending} />}
      <Toasts />
    </>
  )
}

function Question({ title, body, action, danger, datacenter, reach, survey, settle }: Pending) {
  const texts = useCommonTexts()
  const route = useContext(RouteContext)
  const footer = (
    <>
      <Button autofocus onClick={() => settle(false)}>
        {texts.cancel}
      </Button>
      <Button
        kind={danger ? 'danger' : 'primary'}
        disabled={survey?.isReady === false}
        // The second click of a double click was meant for the button that has opened this dialog.
        onClick={(event) => event.detail < 2 && settle(true)}
      >
        {action ?? texts.confirm}
      </Button>
    </>
  )
  return (
    <Dialog {...{ title, datacenter, reach, footer }} onClose={() => settle(false)}>
      {survey ? (
        <>
          {body && <div class="stack">{body}</div>}
          <SurveyView survey={survey} datacenter={datacenter ?? route.datacenter} />
        </>
      ) : (
        body
      )}
    </Dialog>
  )
}
