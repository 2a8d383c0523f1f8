/** Confirmations and toasts, which any code can raise. The shell renders them in `Overlays`. */
import { X } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Button } from './button.tsx'
import { Dialog } from './dialog.tsx'
import { Icon } from './icon.tsx'
import { NOTICE_ICONS } from './notice.tsx'
import { useCommonTexts } from './texts.ts'

const TOAST_MS = 8000
const TOASTS_MAX = 3

export interface Confirmation {
  /** The question, naming its object: "Delete key app/port?" */
  title: string
  body?: ComponentChildren
  /** The confirming button's label, a verb. */
  action?: string
  danger?: boolean
}

interface ToastOptions {
  tone?: keyof typeof NOTICE_ICONS
  /** Such as Undo. A toast with an action, or a critical one, stays until it is closed. */
  action?: { label: string; run(): void }
}

type Toast = ToastOptions & { id: number; text: string }

let pending: (Confirmation & { id: number; settle(confirmed: boolean): void }) | undefined
let toasts: readonly Toast[] = []
let lastId = 0
let notify = () => {}

/** @returns whether the user confirmed. Cancel has the focus. */
export function confirm(confirmation: Confirmation): Promise<boolean> {
  pending?.settle(false)
  return new Promise((resolve) => {
    const id = ++lastId
    const settle = (confirmed: boolean) => {
      if (pending?.id === id) pending = undefined
      notify()
      resolve(confirmed)
    }
    pending = { ...confirmation, id, settle }
    notify()
  })
}

/** Cancels an open confirmation, whose page has been left. */
export function cancelConfirmation(): void {
  pending?.settle(false)
}

export function clearOverlays(): void {
  cancelConfirmation()
  toasts = []
  notify()
}

/** Reports the outcome of an action. It outlives a navigation. */
export function toast(text: string, options: ToastOptions = {}): void {
  const id = ++lastId
  toasts = [...toasts.filter((each) => each.action || each.text !== text), { ...options, id, text }].slice(-TOASTS_MAX)
  if (options.action === undefined && options.tone !== 'critical') setTimeout(() => dismiss(id), TOAST_MS)
  notify()
}

function dismiss(id: number): void {
  toasts = toasts.filter((each) => each.id !== id)
  notify()
}

export function Overlays() {
  const texts = useCommonTexts()
  const [, rerender] = useState({})
  useLayoutEffect(() => {
    notify = () => rerender({})
  }, [])
  const asked = pending
  return (
    <>
      {asked && (
        <Dialog
          key={asked.id}
          title={asked.title}
          onClose={() => asked.settle(false)}
          footer={
            <>
              <Button autofocus onClick={() => asked.settle(false)}>
                {texts.cancel}
              </Button>
              <Button kind={asked.danger ? 'danger' : 'primary'} onClick={() => asked.settle(true)}>
                {asked.action ?? texts.confirm}
              </Button>
            </>
          }
        >
          {asked.body}
        </Dialog>
      )}
      <div class="toasts" role="status" aria-atomic="false">
        {toasts.map(({ id, text, tone = 'passing', action }) => (
          <div key={id} class={`toast tone-${tone}`}>
            <Icon of={NOTICE_ICONS[tone]} />
            <span>{text}</span>
            {action && (
              <Button
                small
                onClick={() => {
                  dismiss(id)
                  action.run()
                }}
              >
                {action.label}
              </Button>
            )}
            <Button kind="ghost" small icon={X} label={texts.close} onClick={() => dismiss(id)} />
          </div>
        ))}
      </div>
    </>
  )
}
