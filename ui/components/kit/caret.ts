/** Keeps the cursor of a text field in its place when the value changes from outside, as by someone else's save. */
import { useLayoutEffect, useRef } from 'preact/hooks'

/** The part in which two texts differ: from `from` up to `to` in the first, and up to `end` in the second. */
export function changeBetween(before: string, after: string): { from: number; to: number; end: number } {
  const shorter = Math.min(before.length, after.length)
  let from = 0
  while (from < shorter && before[from] === after[from]) from++
  let tail = 0
  while (tail < shorter - from && before.at(-1 - tail) === after.at(-1 - tail)) tail++
  return { from, to: before.length - tail, end: after.length - tail }
}

/** A browser moves the cursor to the end when a value is set. @returns the field's `ref` */
export function useCaret(value: string): (field: HTMLInputElement | HTMLTextAreaElement | null) => void {
  const ref = useRef<HTMLInputElement | HTMLTextAreaElement | null>(null)
  // Read while rendering, before the value is set.
  const field = ref.current === document.activeElement ? ref.current : null
  const { value: before = value, selectionStart = null, selectionEnd = null } = field ?? {}
  useLayoutEffect(() => {
    if (field === null || before === value || selectionStart === null || selectionEnd === null) return
    const { from, to, end } = changeBetween(before, field.value)
    const moved = (offset: number) => (offset < from ? offset : Math.max(offset - to, 0) + end)
    field.setSelectionRange(moved(selectionStart), moved(selectionEnd))
  })
  return (element) => {
    ref.current = element
  }
}
