/** Whether the login dialog is open. Any page may open it; the session menu renders it. */
import { useLayoutEffect, useState } from 'preact/hooks'

let isOpen = false
const listeners = new Set<() => void>()

function setOpen(value: boolean): void {
  isOpen = value
  for (const notify of listeners) notify()
}

/** Opens the login dialog above the current page, which keeps its state. */
export const openLogin = (): void => setOpen(true)
export const closeLogin = (): void => setOpen(false)

export function useLoginOpen(): boolean {
  const [, rerender] = useState({})
  useLayoutEffect(() => {
    const notify = () => rerender({})
    listeners.add(notify)
    return () => void listeners.delete(notify)
  }, [])
  return isOpen
}
