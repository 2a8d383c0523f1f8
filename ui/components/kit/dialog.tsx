/** Modal dialogs. The browser's `dialog` element traps the focus, and returns it when the dialog closes. */
import { X } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useContext, useId, useLayoutEffect, useRef } from 'preact/hooks'
import { Button } from './button.tsx'
import { classes } from './icon.tsx'
import { RouteContext } from './query.ts'
import { useCommonTexts } from './texts.ts'

/**
 * Shows the `dialog` element that gets the returned ref for as long as the component is mounted.
 * @param onClose called when the browser closes it, as for Escape
 */
export function useModal(onClose: () => void) {
  const ref = useRef<HTMLDialogElement>(null)
  const latest = useRef(onClose)
  latest.current = onClose
  useLayoutEffect(() => {
    const dialog = ref.current!
    dialog.onclose = () => latest.current()
    dialog.showModal()
    return () => {
      // The event comes later, and would close a dialog that has been opened meanwhile.
      dialog.onclose = null
      dialog.close()
    }
  }, [])
  return ref
}

/** Where a dialog's action takes effect, which it states below its title. */
export interface Scope {
  /** By default, that of the page. */
  datacenter?: string | undefined
  /** `replicated`: also in the datacenters with the same primary. `browser`: in none. Default: `datacenter`. */
  reach?: 'datacenter' | 'replicated' | 'browser' | undefined
}

interface DialogProps extends Scope {
  title: string
  /** Called for Escape and the close button. The dialog is open until it is unmounted. */
  onClose(): void
  /** Buttons, with the main one last. */
  footer?: ComponentChildren
  wide?: boolean
  children?: ComponentChildren
}

export function Dialog({ title, onClose, footer, wide, children, datacenter, reach = 'datacenter' }: DialogProps) {
  const route = useContext(RouteContext)
  const texts = useCommonTexts()
  const id = useId()
  return (
    <dialog ref={useModal(onClose)} class={classes('dialog', wide && 'wide')} aria-labelledby={id}>
      <h2 id={id}>{title}</h2>
      {reach !== 'browser' && <p class="dialog-scope quiet">{texts.reaches[reach](datacenter ?? route.datacenter)}</p>}
      {children && <div class="dialog-body">{children}</div>}
      {footer && <div class="actions dialog-footer">{footer}</div>}
      <div class="dialog-close">
        <Button kind="ghost" small icon={X} label={texts.close} onClick={onClose} />
      </div>
    </dialog>
  )
}
