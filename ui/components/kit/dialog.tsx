/** Modal dialogs. The browser's `dialog` element traps the focus, and returns it when the dialog closes. */
import { X } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useRef } from 'preact/hooks'
import { Button } from './button.tsx'
import { classes } from './icon.tsx'
import { useCommonTexts } from './texts.ts'

/** Shows the `dialog` element that gets the returned ref for as long as the component is mounted. */
export function useModal() {
  const ref = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const dialog = ref.current!
    dialog.showModal()
    return () => dialog.close()
  }, [])
  return ref
}

interface DialogProps {
  title: string
  /** Called for Escape and the close button. The dialog is open until it is unmounted. */
  onClose(): void
  /** Buttons, with the main one last. */
  footer?: ComponentChildren
  wide?: boolean
  children?: ComponentChildren
}

export function Dialog({ title, onClose, footer, wide, children }: DialogProps) {
  const texts = useCommonTexts()
  const id = useId()
  return (
    <dialog ref={useModal()} class={classes('dialog', wide && 'wide')} aria-labelledby={id} onClose={onClose}>
      <h2 id={id}>{title}</h2>
      {children && <div class="dialog-body">{children}</div>}
      {footer && <div class="actions dialog-footer">{footer}</div>}
      <div class="dialog-close">
        <Button kind="ghost" small icon={X} label={texts.close} onClick={onClose} />
      </div>
    </dialog>
  )
}
