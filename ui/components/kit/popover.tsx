/** A button that opens a panel below it. Escape, a click outside and moving the focus away close the panel. */
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { classes } from './icon.tsx'

const MARGIN_PX = 8

interface PopoverProps {
  /** The button's content. */
  button: ComponentChildren
  /** The button's accessible name, if its content has no text. */
  label?: string | undefined
  /** The button's classes. */
  class?: string | undefined
  /** Opens above the button, for the foot of the sidebar. */
  up?: boolean | undefined
  /** The panel's content; give its links and buttons the class `menu-item`. */
  children(close: () => void): ComponentChildren
}

export function Popover({ button, label, class: buttonClass = 'button', up, children }: PopoverProps) {
  const [open, setOpen] = useState(false)
  const trigger = useRef<HTMLButtonElement>(null)
  const panel = useRef<HTMLDivElement>(null)
  const close = () => {
    trigger.current?.focus()
    setOpen(false)
  }
  useLayoutEffect(() => {
    if (!open) return
    const root = panel.current!.parentElement!
    const excess = panel.current!.getBoundingClientRect().right + MARGIN_PX - document.documentElement.clientWidth
    if (excess > 0) panel.current!.style.left = `${-excess}px`
    const onOutside = (event: Event) => {
      if (!event.composedPath().includes(root)) setOpen(false)
    }
    const onKey = (event: KeyboardEvent) => {
      if (event.key === 'Escape') close()
      else if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
        const items = [...panel.current!.querySelectorAll<HTMLElement>('a[href], button:enabled, input:enabled')]
        const at = items.indexOf(document.activeElement as HTMLElement)
        items.at(event.key === 'ArrowDown' ? (at + 1) % items.length : Math.max(at, 0) - 1)?.focus()
      } else return
      event.preventDefault()
    }
    document.addEventListener('pointerdown', onOutside)
    document.addEventListener('keyup', onOutside)
    root.addEventListener('keydown', onKey)
    return () => {
      document.removeEventListener('pointerdown', onOutside)
      document.removeEventListener('keyup', onOutside)
      root.removeEventListener('keydown', onKey)
    }
  }, [open])
  return (
    <div class="popover">
      <button
        type="button"
        ref={trigger}
        class={buttonClass}
        aria-label={label}
        title={label}
        aria-expanded={open}
        onClick={(event) => {
          // Safari does not focus a clicked button.
          event.currentTarget.focus()
          setOpen(!open)
        }}
      >
        {button}
      </button>
      {open && (
        <div class={classes('popover-panel', up && 'up')} ref={panel}>
          {children(close)}
        </div>
      )}
    </div>
  )
}
