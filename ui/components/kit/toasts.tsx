/** Toasts, which report the outcome of an action. One that stays, such as an offer to undo, is not pushed out. */
import { X } from 'lucide-preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Button } from './button.tsx'
import { Icon } from './icon.tsx'
import { NOTICE_ICONS } from './notice.tsx'
import { useCommonTexts } from './texts.ts'

const TOAST_MS = 8000
/** Earlier ones are shown on request. */
const SHOWN_MAX = 3
const KEPT_MAX = 100
const KEPT_BYTES_MAX = 256 << 20

interface ToastOptions {
  tone?: keyof typeof NOTICE_ICONS
  /** A second line, which tells similar toasts apart. */
  detail?: string
  /** Such as Undo, with the size of the data that it holds. A toast with an action, or a critical one, stays. */
  action?: { label: string; run(): void; bytes?: number }
}

type Toast = ToastOptions & { id: number; text: string }

let toasts: readonly Toast[] = []
let lastId = 0
let notify = () => {}

function setToasts(next: readonly Toast[]): void {
  toasts = next
  notify()
}

export const clearToasts = (): void => setToasts([])
const dismiss = (id: number) => setToasts(toasts.filter((each) => each.id !== id))

/** Reports the outcome of an action. It outlives a navigation. */
export function toast(text: string, options: ToastOptions = {}): void {
  const id = ++lastId
  const all = [...toasts.filter((each) => each.action || each.text !== text), { ...options, id, text }].slice(-KEPT_MAX)
  while (all.length > 1 && all.reduce((sum, { action }) => sum + (action?.bytes ?? 0), 0) > KEPT_BYTES_MAX) all.shift()
  setToasts(all)
  if (options.action === undefined && options.tone !== 'critical') setTimeout(() => dismiss(id), TOAST_MS)
}

export function Toasts() {
  const texts = useCommonTexts()
  const [, rerender] = useState({})
  const [showsAll, setShowsAll] = useState(false)
  useLayoutEffect(() => {
    notify = () => rerender({})
  }, [])
  const earlier = toasts.length - SHOWN_MAX
  if (showsAll && earlier <= 0) setShowsAll(false)
  return (
    <div class="toasts" role="status" aria-atomic="false" data-all={showsAll || undefined}>
      {earlier > 0 && !showsAll && (
        <Button small onClick={() => setShowsAll(true)}>
          {texts.earlierToasts(earlier)}
        </Button>
      )}
      {toasts.slice(showsAll ? 0 : -SHOWN_MAX).map(({ id, text, detail, tone = 'passing', action }) => (
        <div key={id} class={`toast tone-${tone}`}>
          <Icon of={NOTICE_ICONS[tone]} />
          <div>
            <p>{text}</p>
            {detail && <p class="quiet small">{detail}</p>}
          </div>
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
  )
}
